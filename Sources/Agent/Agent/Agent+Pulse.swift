// Whether a node still works, for a service manager that restarts it if it does not.
//
// A separate timer would go on beating in a process whose node hangs. So a beat runs through everything that must work:
// both event loops, and the node's lock. Rejected: a request to its own `/livez`, which fails too when clients hold all
// connections. A restart would then throw away the value, and the clients would come back.

import NIOConcurrencyHelpers
package import NIOCore

extension Agent {
  /// Returns once the protocol's loop has had its turn and the node was free, and the loop of HTTP has had its turn. If one
  /// of them hangs, it does not return.
  /// - Parameter http: the loop of the node's clients.
  package func beat(http: any EventLoop) async throws {
    try await loop.submit { [core] in core.withLockedValue { _ = $0.isOver } }.get()
    try await http.submit { [shown] in shown.withLockedValue { _ = $0.stamp } }.get()
  }
}
