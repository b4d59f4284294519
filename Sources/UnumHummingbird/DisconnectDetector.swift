// Detects that a waiting client has disconnected, in an application's own server. `UnumServer` sees that by itself.
//
// Hummingbird does not cancel a handler when its client disconnects. It offers `consumeWithInboundCloseHandler`, but
// then serves no more requests on that connection. We therefore install that handler only after `delay`, so that the
// connection of a short request can be reused.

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
  private let hasStartedDetecting = NIOLockedValueBox(false)

  /// Runs the operation, and ends the client's waits when needed. A disconnect or a graceful shutdown ends a stream or
  /// a long poll at once. A write may wait for another `HTTPLimits.finishingTime` after the shutdown. Cancelling the
  /// task ends all waits.
  @concurrent func monitor<Result>(during operation: @concurrent () async throws -> Result) async rethrows -> Result {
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
    // Detection only serves to free a slot, so wait until the client has one.
    repeat { try await CancellableTimer.sleep(for: delay) } while !client.isWaiting
    guard hasConnection else { return }
    hasStartedDetecting.withLockedValue { $0 = true }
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
    return isStream || hasStartedDetecting.withLockedValue { $0 }
  }

  /// A request does not state its version, but only HTTP/1 has a Connection field, or capitals in field names.
  private var isHTTP1: Bool {
    request.headers.contains { field in
      let hasCapitals = field.name.rawName != field.name.canonicalName
      return field.name == .connection || hasCapitals
    }
  }

  /// Whether the request's body is backed by a connection. It is not in a router's test, or if a middleware made a new
  /// request. `consumeWithInboundCloseHandler` requires a connection, but Hummingbird has no API to test for one. So we
  /// use reflection, and return false if in doubt.
  private var hasConnection: Bool { DisconnectDetector.holdsConnection(request.body, depth: 4) }

  /// Searches a value's children by reflection. The connection is four levels below the body: in the storage enum, its
  /// associated values, an optional, and that optional's content.
  private static func holdsConnection(_ value: Any, depth: Int) -> Bool {
    if String(describing: type(of: value)) == "NIOAsyncChannelRequestBody" { return true }
    guard depth > 0 else { return false }
    return Mirror(reflecting: value).children.contains { holdsConnection($0.value, depth: depth - 1) }
  }
}
