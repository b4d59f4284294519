// Waiting for something that another thread or process does.
//
// The limits are far above what a healthy run needs, because test machines are busy.

/// Something that did not happen in time.
package struct Missed: Error, CustomStringConvertible {
  package let description: String

  package init(_ description: String) { self.description = description }
}

/// Waits until there is a value, and fails at a deadline.
package func waitFor<Value>(_ what: String, within limit: Duration = .seconds(90), _ poll: () async throws -> Value?)
  async throws -> Value
{
  var timeLeft = limit
  repeat {
    if let value = try await poll() { return value }
    let sleepStart = ContinuousClock.now
    try await Task.sleep(for: .milliseconds(20))
    // Count at most a tenth of a second for each sleep, so that a pause of this test does not use up its time.
    timeLeft -= min(ContinuousClock.now - sleepStart, .milliseconds(100))
  } while timeLeft > .zero
  throw Missed("not within \(limit): \(what)")
}

/// Waits until a condition holds, and fails at a deadline.
package func eventually(_ what: String, within limit: Duration = .seconds(90), _ condition: () async throws -> Bool)
  async throws
{
  // `waitFor` polls until it gets any value, so false must become nil.
  _ = try await waitFor(what, within: limit) { try await condition() ? true : nil }
}
