// Detects that a waiting client has disconnected, in an application's own server. `UnumServer` sees that by itself.
//
// Hummingbird does not cancel a handler then. It offers `consumeWithInboundCloseHandler`, after which it serves no more
// requests on that connection. So the watch begins only when a client has waited for a while, and short waits keep
// their connections.

import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers
import ServiceLifecycle
import Unum
import UnumHTTP

/// Watches the connection of one request.
struct DisconnectDetector: Sendable {
  /// Longer than nearly all waits for copies, and short enough that slots of disconnected clients do not pile up.
  private static let delay: Duration = .seconds(1)

  let request: Request
  let client: Client
  private let hasBegun = NIOLockedValueBox(false)

  /// Runs the operation, and ends the client's wait if it disconnects, the server stops or the task is cancelled.
  @concurrent func watch<Result>(during operation: @concurrent () async throws -> Result) async rethrows -> Result {
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      tasks.addTask { try? await detect() }
      defer { tasks.cancelAll() }
      return try await withTaskCancellationOrGracefulShutdownHandler(operation: operation) {
        client.cancellation.cancel()
      }
    }
  }

  private func detect() async throws {
    repeat { try await Task.sleep(for: DisconnectDetector.delay) } while !client.isWaiting
    guard hasConnection else { return }
    hasBegun.withLockedValue { $0 = true }
    try await request.body.consumeWithInboundCloseHandler(
      { body in
        // Hummingbird sees the close only after the body.
        for try await _ in body {}
        while true { try await Task.sleep(for: WaitTime.longest) }
      }, onInboundClosed: client.cancellation.cancel)
  }

  /// Whether to tell the client not to send another request, because the watch has begun or will do so during a stream.
  func endsConnection(isStream: Bool) -> Bool {
    // HTTP/2 forbids this field. A request does not say its version, but only HTTP/1 has it, or capitals in names.
    let isHTTP1 = request.headers.contains { $0.name == .connection || $0.name.rawName != $0.name.canonicalName }
    return isHTTP1 && (isStream || hasBegun.withLockedValue { $0 })
  }

  /// Whether the body still leads to a connection. It does not in a test of a router, or if a middleware has made a new
  /// request. Hummingbird requires a connection but has no API to test for one, so we use reflection, and do not watch
  /// if in doubt.
  private var hasConnection: Bool { DisconnectDetector.holdsConnection(request.body, depth: 4) }

  /// - Parameter depth: four levels are the body's storage, its case's values, an optional, and what that wraps.
  private static func holdsConnection(_ value: Any, depth: Int) -> Bool {
    if String(describing: type(of: value)) == "NIOAsyncChannelRequestBody" { return true }
    return depth > 0 && Mirror(reflecting: value).children.contains { holdsConnection($0.value, depth: depth - 1) }
  }
}
