// The members and the health of a node, for operators and their tools.
//
// If no node is ready, these calls use one that is not, because operators need them to find out what is wrong.

extension ClusterClient {
  /// The formats in which a node writes a response.
  package enum Format: Sendable {
    /// Plain text, for people.
    case text
    /// JSON, for programs.
    case json

    /// Errors come as JSON in either format, so that the client gets their reason.
    var mediaTypes: String { self == .json ? "application/json" : "text/plain, application/problem+json" }
  }

  /// A node's one-line response to a health check.
  package struct NodeReply: Sendable {
    package let text: String
    package let state: Readiness
  }

  /// Fetches the member list of one node, preferably one that is connected to its cluster.
  /// - Throws: `unavailable`, `refused` or `cancelled`.
  public func members() async throws(StoreError) -> [Member] { try await localStatus().members }

  /// The best node's own view of the cluster. The node asks no members, so the status has no verdict on health. It
  /// throws as ``members()`` does.
  package func localStatus(within time: Duration? = nil) async throws(StoreError) -> ClusterStatus {
    var request = ClientRequest("members")
    request.timeout = time
    return try await driver.call(.read, request) { response throws(NodeError) in try response.decoded() }.value
  }

  /// The best node's member list, as the node writes it. It throws as ``members()`` does.
  /// - Parameters:
  ///   - format: a table, or JSON.
  ///   - showsAll: whether even a long table lists the members that are gone. JSON always does.
  package func members(as format: Format, showsAll: Bool = false) async throws(StoreError) -> String {
    var query: [String: String] = [:]
    if showsAll { query["all"] = "" }
    return try await page("members", query: query, as: format).text
  }

  /// Checks that some node is ready, and returns that node's one-line response to `/readyz`.
  /// - Throws: `unavailable` if none is ready, with each node's reason.
  package func requireReady() async throws(StoreError) -> NodeReply { try await page("readyz", as: .text) }

  /// Checks that some node runs, ready or not, and returns that node's one-line response to `/livez`.
  package func requireAlive() async throws(StoreError) -> NodeReply { try await page("livez", as: .text) }

  private func page(_ path: String, query: [String: String] = [:], as format: Format) async throws(StoreError)
    -> NodeReply
  {
    var request = ClientRequest(path, query: query)
    request.accept = format.mediaTypes
    let served = try await driver.call(.read, request, decode: { $0.text })
    return NodeReply(text: served.value, state: served.head.state)
  }
}
