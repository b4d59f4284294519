// The result of routing: a command, and the parameters that modify it.

package import UnumCore

/// A request as its route understands it.
package struct RoutedRequest: Equatable, Sendable {
  package var command: Command
  package var form: Form
  /// The last stamp that the client knows of, perhaps from another node. The node merges it first, so that the client
  /// never goes back in time, and its write comes after what it has seen.
  package var seen: Stamp?
  /// Whether the client may make the node merge that stamp.
  var maySupplyStamp = true
  /// How long to wait for copies of a write on other members.
  package var copies: CopiesWanted?
}
