// A heartbeat for a service manager, which restarts the node if it stops working.
//
// A separate timer would go on beating in a process whose node hangs. So a beat runs through everything that must work:
// both event loops, and the node's lock. Rejected: a request to its own `/livez`, which fails too when clients hold all
// connections. A restart would then throw away the value, and the clients would come back.

import NIOConcurrencyHelpers
package import NIOCore

extension Agent {
  /// Returns once the protocol's loop has run and taken the node's lock, and the HTTP loop has run too. If either
  /// hangs, it never returns.
  /// - Parameter http: the loop of the node's clients.
  package func beat(http: any EventLoop) async throws {
    try await loop.submit { [core] in core.withLockedValue { _ = $0.isOver } }.get()
    try await http.submit { [shown] in shown.withLockedValue { _ = $0.stamp } }.get()
  }
}
