// Hedged requests, which go to several nodes concurrently, and the choice of a cluster.
//
// A `FakeNode` gives a fixed reply: `.value(5)` is the value 5 of generation 1, and `.hold("")` never responds.

import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct HedgingTests {
  private func hedgedRead(with client: ClusterClient) async throws -> Stamp {
    try await client.hedge(every: .milliseconds(20)) { node throws(StoreError) in
      try await node.readLinearizable()
    } onFailure: { error, haveAllFailed in
      if haveAllFailed, !error.code.isRetryable { throw error }
    }
  }

  @Test func `a slow node is asked again after the interval, and a failed one after a second`() throws {
    let nodes = try ["a", "b"].map(Endpoint.init)
    var schedule = HedgeSchedule(interval: .seconds(10))
    let start = ContinuousClock.now
    func nextNode(atMillisecond milliseconds: Int) -> String? {
      schedule.beginAttempts(1, among: nodes, at: start + .milliseconds(milliseconds)).first?.name
    }

    #expect(nextNode(atMillisecond: 0) == "a:8080")
    #expect(nextNode(atMillisecond: 500) == "b:8080")
    #expect(nextNode(atMillisecond: 9_999) == nil)
    #expect(nextNode(atMillisecond: 10_500) == "a:8080")

    // The first attempt at b fails, and the second stays open.
    schedule.record(StoreError(.timeout, ""), of: nodes[1])
    #expect(nextNode(atMillisecond: 10_500) == "b:8080")
    #expect(nextNode(atMillisecond: 12_000) == nil)

    // The second attempt fails too, so b is due one second after that attempt began.
    schedule.record(StoreError(.timeout, ""), of: nodes[1])
    #expect(nextNode(atMillisecond: 11_499) == nil)
    #expect(nextNode(atMillisecond: 11_500) == "b:8080")
  }

  @Test func `attempts are spread over the interval, but over two seconds at most`() throws {
    let twoNodes = try ["a", "b"].map(Endpoint.init)
    let fourNodes = twoNodes + twoNodes

    #expect(HedgeSchedule(interval: .milliseconds(100)).pause(among: twoNodes) == .milliseconds(50))
    #expect(HedgeSchedule(interval: .seconds(10)).pause(among: fourNodes) == .milliseconds(500))
  }

  @Test func `a node has at most thirteen open attempts, and does not delay other nodes`() throws {
    let silent = try Endpoint("silent")
    let other = try Endpoint("other")
    var schedule = HedgeSchedule(interval: .seconds(1))
    var now = ContinuousClock.now
    func askedInAMinute(among nodes: [Endpoint]) -> [String] {
      (0..<60).compactMap { _ in
        now += .seconds(1)
        return schedule.beginAttempts(1, among: nodes, at: now).first?.host
      }
    }

    #expect(askedInAMinute(among: [silent]).count == 13)
    // The silent node is at its limit. The other one never responds either, so it reaches the limit too.
    #expect(askedInAMinute(among: [silent, other]) == Array(repeating: "other", count: 13))

    schedule.record(StoreError(.timeout, ""), of: silent)
    #expect(askedInAMinute(among: [silent, other]) == ["silent"])
  }

  /// Twelve is more than `unum lock` leaves open during one lease, and more than the HTTP client's pool of eight.
  @Test func `an attempt gets a new connection beside twelve dead ones`() async throws {
    let requests = Collected<String>()
    let node = try await FakeNode { request in
      requests.add(request)
      return requests.all.count <= 12 ? .hold("") : .value(5)
    }

    #expect(try await hedgedRead(with: client(node.address)).value == 5)
    #expect(node.requests.count == 13)
  }

  @Test func `a slow request stays open until another succeeds, whose node is then asked first`() async throws {
    let hung = try await FakeNode(.hold(""))
    // This node succeeds only once the hung node has its request.
    let good = try await FakeNode { _ in hung.requests.isEmpty ? .problem(503, "timeout") : .value(5) }
    let client = try client(hung.address, FakeNode.unusedAddress, good.address)

    #expect(try await hedgedRead(with: client).value == 5)
    await hung.waitForClosedConnections(1)
    let preferred = client.table.withLockedValue { $0.ordered(client.resolver.nodes, at: .now).first }
    #expect(preferred?.name == good.address)
  }

  @Test func `a refusal ends a hedged request only if no other node may still succeed`() async throws {
    let refusing = try await FakeNode(.problem(403, "forbidden"))
    let requests = Collected<String>()
    let recovering = try await FakeNode { request in
      requests.add(request)
      return requests.all.count <= 3 ? .problem(503, "no_quorum") : .value(5)
    }

    #expect(try await hedgedRead(with: client(refusing.address, recovering.address)).value == 5)

    let error = await #expect(throws: StoreError.self) {
      try await hedgedRead(with: client(FakeNode.unusedAddress, refusing.address))
    }
    #expect(error?.refusal?.status == 403)
  }

  @Test func `a choice of the cluster passes a dead address, and fails if there is no other`() async throws {
    let node = try await FakeNode(always: .problem(401, "token_needed"))
    let lucky = try client(FakeNode.unusedAddress, node.address)

    try await lucky.chooseCluster()
    let error = await #expect(throws: StoreError.self) { try await client(FakeNode.unusedAddress).chooseCluster() }

    #expect(lucky.cluster == FakeNode.cluster)
    #expect(node.requests.count == 1)
    #expect(error?.code == .unavailable)
  }

  @Test func `a choice of the cluster waits for a second answer`() async throws {
    let stale = try await FakeNode(always: .value(5).fromOtherCluster)
    let silent = try await FakeNode(always: .hold(""))
    let client = try client(stale.address, silent.address)

    let time = try await ContinuousClock().measure { try await client.chooseCluster() }

    #expect(time >= ClusterEvidence.timeout)
    withExtendedLifetime((stale, silent)) {}
  }

  @Test func `the first node that responds decides a read's cluster, even if a later one is better`() async throws {
    let cutOff = try await FakeNode(always: .value(9, state: "cut_off"))
    let otherCluster = try await FakeNode {
      ($0.contains("cluster=") ? FakeNode.Reply.problem(409, "other_cluster") : .value(5)).fromOtherCluster
    }

    let client = try client(cutOff.address, otherCluster.address)
    #expect(try await client.read().value == 9)

    let written = try await client.set(9)
    #expect(written.stamp.value == 9)
    #expect(otherCluster.writeCount == 0)
    #expect(client.addressInOtherCluster == otherCluster.address)
    #expect(cutOff.requests.last?.contains("cluster=\(FakeNode.encodedCluster)") == true)
  }
}
