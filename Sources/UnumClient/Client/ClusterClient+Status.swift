// The status of a cluster, as its clients find it.
//
// A node's report cannot show that clients reach the other nodes, or that their addresses lead to members at all. So
// the client first asks each address for its member list, which says who answers there. One of the nodes that answered
// then polls the members, and each address is checked against its report (`AddressCheck`).

extension ClusterClient {
  /// How many addresses are asked at once. A name may stand for a thousand nodes, whose long member lists would
  /// otherwise delay each other until they time out. With a lower limit, silent hosts would prolong the status.
  private static let maximumOpenChecks = 8

  /// Has one node ask all members whether they hold the value, and which alarms they have.
  ///
  /// The status is healthy only if each of the client's addresses also answers as a ready, connected and active member.
  ///
  /// A name with IPv4 and IPv6 addresses needs to accept connections in only one of these families. The report comes
  /// from a node that most of the others list as a member. Nodes must serve `/members` and `/status`.
  ///
  /// The call takes a few seconds if a node is silent, and up to a minute among 10,000 members.
  /// - Throws: as ``read()`` does, if no node gives a report.
  public func status() async throws(StoreError) -> ClusterStatus {
    var survey = await survey(resolver.allNodes(within: transport.timeout))
    while !Task.isCancelled, let (node, answer) = survey.bestReporter {
      do throws(NodeError) {
        var request = ClientRequest("status", cluster: answer.cluster)
        request.timeout = transport.timeout + answer.pollTime
        let report: ClusterStatus = try await transport.send(request, to: node).decoded()
        return survey.status(from: report)
      } catch {
        survey.record(error, of: node)
      }
    }
    guard !Task.isCancelled else { throw .cancelled }
    throw StoreError(afterAll: survey.checks.compactMap(\.failure))
  }

  private func survey(_ nodes: [Endpoint]) async -> AddressSurvey {
    var survey = AddressSurvey(of: nodes)
    var request = ClientRequest("members", cluster: cluster)
    await check(nodes, with: request, into: &survey)
    guard let chosen = survey.checks.map(\.evidence).clusterByAllAnswers else { return survey }
    survey.failNodesAskingForToken(outside: chosen)
    request.cluster = chosen
    request.sendsTokenAtOnce = true
    await check(survey.nodesAskingForToken, with: request, into: &survey)
    return survey
  }

  private func check(_ nodes: [Endpoint], with request: ClientRequest, into survey: inout AddressSurvey) async {
    await withTaskGroup(of: (check: AddressCheck, members: [Member]).self) { tasks in
      for (index, node) in nodes.enumerated() {
        if index >= Self.maximumOpenChecks, let result = await tasks.next() {
          survey.record(result.check, listing: result.members)
        }
        _ = tasks.addTaskUnlessCancelled { await self.check(node, with: request) }
      }
      for await result in tasks { survey.record(result.check, listing: result.members) }
    }
  }

  private func check(_ node: Endpoint, with request: ClientRequest) async -> (check: AddressCheck, members: [Member]) {
    do throws(NodeError) {
      let response = try await transport.send(request, to: node)
      let view: ClusterStatus = try response.decoded()
      guard let answer = AddressCheck.Answer(view, state: response.head.state) else {
        throw NodeError(node, .broken("its member list lacks the node itself"))
      }
      return (AddressCheck(node: node, outcome: .answered(answer)), view.members)
    } catch {
      return (AddressCheck(node: node, outcome: .failed(await error.diagnosed())), [])
    }
  }
}
