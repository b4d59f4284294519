// Detects that a waiting client has disconnected, in an application's own server. `UnumServer` sees that by itself.
//
// Hummingbird does not cancel a handler when its client disconnects. It offers `consumeWithInboundCloseHandler`, but
// then serves no more requests on that connection. So detection starts late, and short waits keep their connections.

import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers
import ServiceLifecycle
import Unum
import UnumHTTP
import UnumSystem

struct DisconnectDetector: Sendable {
  let request: Request
  let client: Client
  /// The wait before detection starts.
  let delay: Duration
  private let hasBegun = NIOLockedValueBox(false)

  /// Runs the operation. The client's watch ends if it disconnects or the server stops; the wait for its write ends
  /// only `HTTPLimits.finishingTime` after the stop, or when the task is cancelled.
  @concurrent func watch<Result>(during operation: @concurrent () async throws -> Result) async rethrows -> Result {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { try? await detect() }
      tasks.addTask { try? await endWaitsAtStop() }
      defer { tasks.cancelAll() }
      return try await withTaskCancellationHandler(operation: { try await operation() }, onCancel: client.endAllWaits)
    }
  }

  private func endWaitsAtStop() async throws {
    try await gracefulShutdown()
    client.watchCancellation.cancel()
    try await Task.sleep(for: HTTPLimits.finishingTime)
    client.endAllWaits()
  }

  private func detect() async throws {
    repeat { try await CancellableTimer.sleep(for: delay) } while !client.isWaiting
    guard hasConnection else { return }
    hasBegun.withLockedValue { $0 = true }
    try await request.body.consumeWithInboundCloseHandler(
      { body in
        // Hummingbird sees the close only after the body.
        for try await _ in body {}
        // Keep the close handler installed until this task is cancelled.
        while true { try await CancellableTimer.sleep(for: WaitTime.maximumWait) }
      }, onInboundClosed: client.watchCancellation.cancel)
  }

  /// Whether to send `Connection: close`, because detection has started, or will during a stream.
  func endsConnection(isStream: Bool) -> Bool {
    guard isHTTP1 else { return false }  // HTTP/2 forbids the Connection field.
    return isStream || hasBegun.withLockedValue { $0 }
  }

  /// A request does not state its version, but only HTTP/1 has a Connection field, or capitals in field names.
  private var isHTTP1: Bool {
    request.headers.contains { field in
      let hasCapitals = field.name.rawName != field.name.canonicalName
      return field.name == .connection || hasCapitals
    }
  }

  /// Whether the body still leads to a connection; it does not in a router's test, or if a middleware made a new
  /// request. Hummingbird requires a connection but has no API to test for one, so we reflect, and say no if in doubt.
  private var hasConnection: Bool { DisconnectDetector.holdsConnection(request.body, depth: 4) }

  /// Searches by reflection, four levels deep: the body's storage, its case's values, an optional, and its content.
  private static func holdsConnection(_ value: Any, depth: Int) -> Bool {
    if String(describing: type(of: value)) == "NIOAsyncChannelRequestBody" { return true }
    guard depth > 0 else { return false }
    return Mirror(reflecting: value).children.contains { holdsConnection($0.value, depth: depth - 1) }
  }
}
