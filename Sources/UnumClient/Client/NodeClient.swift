import UnumText

/// A client of one node, without failover. It has the cluster, the credentials and the connections of a
/// ``ClusterClient``.
package struct NodeClient: Sendable {
  fileprivate let node: Endpoint
  fileprivate let client: ClusterClient

  /// The node's address, in the form that errors use.
  package var address: String { node.name }

  /// The last values that the node has held, and who wrote them. It needs the scope `admin` where there are tokens.
  package func history<History: Decodable>(as type: History.Type) async throws(NodeError) -> History {
    let response: ClientResponse
    do {
      response = try await client.transport.send(ClientRequest("history", cluster: client.cluster), to: node)
    } catch {
      throw await error.diagnosed()
    }
    guard let history = JSON.value(type, from: response.text) else {
      throw NodeError(node, .broken("the answer is not a history"))
    }
    return history
  }
}

extension ClusterClient {
  /// A client for each node behind the addresses.
  package func eachNode() async -> [NodeClient] {
    await resolver.settledNodes().map { NodeClient(node: $0, client: self) }
  }

  /// A client of a listed member; nil if the address is malformed.
  ///
  /// A program other than Unum may be listening on the member's port. So without TLS, the token is sent only after a
  /// node has asked for it.
  /// - Parameters:
  ///   - address: the node's address, in any form of ``addresses``.
  ///   - ip: the IP address of the node's host, in place of a look-up.
  package func member(at address: String, ip: String) -> NodeClient? {
    guard var node = try? Endpoint(address) else { return nil }
    node.isFromMemberList = true
    if let host = node.hostToResolve { node = node.pinned(to: ip, with: transport.connections.pinning(host, to: ip)) }
    return NodeClient(node: node, client: self)
  }
}
