// The identity that matches a result to its request.

/// Identifies one client's request. The node's owner chooses it, and the node repeats it in the result.
package struct RequestID: Hashable, Sendable {
  package var number: UInt64
  package init(_ number: UInt64) { self.number = number }
}
