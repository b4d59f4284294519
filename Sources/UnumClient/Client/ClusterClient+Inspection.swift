// Status, members, history and traces of a node, for operators and their tools.
//
// A node that is not ready answers these calls too, if no other does: they are how one finds out why.

import NIOCore
import ServiceLifecycle

extension ClusterClient {
  /// The formats in which a node writes an answer.
  package enum Format: Sendable {
    /// Plain text, for people.
    case text
    /// JSON, for programs.
    case json

    var mediaType: String { self == .json ? "application/json" : "text/plain" }
  }

  /// Lets one node ask all members whether they hold the value, and which alarms they have.
  ///
  /// That takes about two seconds if a member is silent, and up to a minute among 10,000. The status is also unhealthy
  /// if another of the client's nodes says that it is cut off or not ready, because the members may not know that node.
  /// - Throws: as ``read()`` does.
  public func status() async throws(StoreError) -> ClusterStatus {
    let (asked, answer): (String, ClusterStatus) = try await selector.bestAfterProbing(with: probe) {
      node throws(NodeError) in
      // The selector does not probe a single node. Do it here, so that a hung node fails before the long timeout.
      if resolver.nodes.count == 1 { _ = try await probe(node) }
      let answer = try await ask(node, ClientRequest("status"), within: timeout + ClientRequest.longestStatus)
      return ((node.name, try answer.decoded()), answer.head.state)
    } verdict: { failure in
      failure.refusal?.isFinal == true ? .refused(failure) : nil
    }
    var status = answer
    for problem in await problems(ofNodesBesides: asked) { status.add(problem: problem) }
    guard !Task.isCancelled else { throw .cancelled }
    return status
  }

  /// A sentence for each other node that says that it is not connected to its cluster. One that does not answer
  /// gets only a warning, because the fault may be on the way from this client.
  private func problems(ofNodesBesides asked: String) async -> [String] {
    await withTaskGroup(of: String?.self) { tasks in
      for node in resolver.nodes where node.name != asked && node.lookup != .pending {
        tasks.addTask {
          do {
            let state = try await self.probe(node)
            let words = state == .alone ? "cut off" : "not ready"
            return state == .ready ? nil : "The node at \(node.name) is \(words); ask it alone for its status"
          } catch {
            if !Task.isCancelled { self.logger.warning("\(error)") }
            return nil
          }
        }
      }
      var problems: [String] = []
      for await problem in tasks { if let problem { problems.append(problem) } }
      return problems.sorted()
    }
  }

  /// Fetches the member list of one node, preferably one that is connected to its cluster.
  /// - Throws: `unavailable`, `refused` or `cancelled`.
  public func members() async throws(StoreError) -> [Member] { try await localStatus().members }

  /// What the best node knows without asking anybody, and so without a verdict. It throws as ``members()`` does.
  package func localStatus(within time: Duration? = nil) async throws(StoreError) -> ClusterStatus {
    try await selector.best { node throws(NodeError) in
      let answer = try await ask(node, ClientRequest("members"), within: time)
      return (try answer.decoded(), answer.head.state)
    }
  }

  /// The best node's member list, as the node writes it. It throws as ``members()`` does.
  /// - Parameters:
  ///   - format: a table, or JSON.
  ///   - showsAll: whether even a long table lists the members that are gone. JSON always does.
  package func members(as format: Format, showsAll: Bool = false) async throws(StoreError) -> String {
    try await page("members", query: showsAll ? ["all": ""] : [:], as: format)
  }

  /// The last values that the best node has held, and who wrote them. It needs the scope `admin` where
  /// there are tokens, and throws as ``members()`` does.
  package func history(as format: Format) async throws(StoreError) -> String { try await page("history", as: format) }

  /// The best ready node's reason for being ready, in one line.
  /// - Throws: `unavailable` if none is ready, with each node's reason.
  package func readiness() async throws(StoreError) -> String { try await page("readyz", as: .text) }

  private func page(_ path: String, query: [String: String] = [:], as format: Format) async throws(StoreError) -> String
  {
    var request = ClientRequest(path, query: query)
    request.accept = format.mediaType
    return try await selector.best { node throws(NodeError) in
      let answer = try await ask(node, request)
      return (answer.text, answer.head.state)
    }
  }

  /// What the best node did lately, line by line. By default, nodes serve traces only to their own machine.
  ///
  /// Lines that you have not read yet wait in memory, because a node serves one trace at a time.
  /// - Parameters:
  ///   - last: how far back, in whole milliseconds; ten minutes at most.
  ///   - member: the name or address of a member, to get only the lines about it.
  ///   - format: with JSON, all lines together are one object.
  /// - Throws: as ``members()`` does. The sequence throws a ``NodeError`` if the answer is truncated.
  package func trace(
    last: Duration = .seconds(60), about member: String? = nil, as format: Format = .text
  ) async throws(StoreError) -> some AsyncSequence<String, any Error> & Sendable {
    var request = ClientRequest("trace", query: ["last": last.asParameter])
    request.query["about"] = member
    request.accept = format.mediaType
    request.isStream = true
    request.limit = .max
    // A trace has a long timeout, so probe first to detect a hung node.
    let parts = try await selector.bestAfterProbing(with: probe) { node throws(NodeError) in
      let (head, parts) = try await open(node, request, within: tuning.traceTimeout)
      return (parts, head.state)
    } verdict: { failure in
      failure.refusal?.isFinal == true ? .refused(failure) : nil
    }
    return AsyncThrowingStream<String, any Error> {
      try await cancelWhenGracefulShutdown {
        do {
          for try await case .line(let line) in parts { return line }
        } catch {
          // Cancelling the task cancels the request, whose failure may arrive before the end of the stream.
          if !Task.isCancelled { throw error }
        }
        return nil
      }
    }
  }
}

extension ClientRequest {
  /// The time for a status among 10,000 members: a round that is under way for an older stamp, and then our own.
  static let longestStatus: Duration = .seconds(120)
  /// How often a stream from a cut-off or unready node looks for a better node. Nodes notice a fault no sooner.
  static let probeInterval: Duration = .seconds(2)
}
