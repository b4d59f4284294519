// Detects that a waiting client has disconnected, in an application's own server. `UnumServer` sees that by itself.
//
// Hummingbird does not cancel a handler then. It offers `consumeWithInboundCloseHandler`, after which it serves no more
// requests on that connection. So the watch begins only when a client has waited for a while, and short waits keep
// their connections.

import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers

/// Watches the connection of one request.
final class DisconnectDetector: Sendable {
  /// Longer than nearly all waits for copies, and short enough that slots of disconnected clients do not pile up.
  private static let delay: Duration = .seconds(1)

  private let request: Request
  private let hasBegun = NIOLockedValueBox(false)

  init(_ request: Request) { self.request = request }

  /// Calls `onClose` if the client closes its side, until the task is cancelled.
  func run(onClose: @escaping @Sendable () -> Void) async throws {
    try await Task.sleep(for: DisconnectDetector.delay)
    guard hasConnection else { return }
    hasBegun.withLockedValue { $0 = true }
    try await request.body.consumeWithInboundCloseHandler(
      { body in
        // Hummingbird sees the close only after the body.
        for try await _ in body {}
        while true { try await Task.sleep(for: WaitTime.longest) }
      }, onInboundClosed: onClose)
  }

  /// Tells the client not to send another request, if the watch has begun or will do so during this response.
  func fields(for response: RouteResponse) -> ResponseFields {
    guard response.stream != nil || hasBegun.withLockedValue({ $0 }) else { return [:] }
    // HTTP/2 forbids this field. A request does not say its version, but only HTTP/1 has it, or capitals in names.
    let isHTTP1 = request.headers.contains { $0.name == .connection || $0.name.rawName != $0.name.canonicalName }
    return isHTTP1 ? ["Connection": "close"] : [:]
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
