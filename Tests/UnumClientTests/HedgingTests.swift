// Requests that go to several nodes side by side, and the choice of a cluster.

import NIOConcurrencyHelpers
import TestHelpers
import Testing

@testable import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct HedgingTests {
  private static func other(_ reply: FakeNode.Reply) -> FakeNode.Reply {
    guard case .close(let text) = reply else { return reply }
    return .close(text.replacing("a%20%26%2B", with: "other"))
  }

  private func read(with client: ClusterClient, every interval: Duration = .milliseconds(20)) async throws -> Stamp {
    try await client.hedge(every: interval) { node throws(StoreError) in
      try await node.readLinearizable()
    } onFailure: { error, isFromAll in
      if isFromAll, !error.code.isRetryable { throw error }
    }
  }

  @Test func `each node is asked in turn, a slow one again after the interval, and a failed one after a second`() throws
  {
    let nodes = try ["a", "b"].map(Endpoint.init)
    var schedule = HedgeSchedule(interval: .seconds(10))
    let start = ContinuousClock.now
    func next(at milliseconds: Int) -> String? {
      schedule.beginAttempt(among: nodes, at: start + .milliseconds(milliseconds))?.name
    }
    #expect([next(at: 0), next(at: 500), next(at: 9_999), next(at: 10_500)] == ["a:8080", "b:8080", nil, "a:8080"])
    schedule.record(StoreError(.timeout, ""), of: nodes[1])
    #expect([next(at: 10_500), next(at: 12_000)] == ["b:8080", nil])
    schedule.record(StoreError(.timeout, ""), of: nodes[1])
    #expect([next(at: 11_499), next(at: 11_500)] == [nil, "b:8080"])
    #expect(schedule.pause(among: nodes + nodes) == .milliseconds(500))
    #expect(HedgeSchedule(interval: .milliseconds(100)).pause(among: nodes) == .milliseconds(50))
  }

  @Test func `a node with thirteen open attempts gets the next only when one ends, and holds up no other node`() throws
  {
    let silent = try Endpoint("silent")
    let other = try Endpoint("other")
    var schedule = HedgeSchedule(interval: .seconds(1))
    var now = ContinuousClock.now
    func askedInAMinute(among nodes: [Endpoint]) -> [String] {
      (0..<60).compactMap { _ in
        now += .seconds(1)
        return schedule.beginAttempt(among: nodes, at: now)?.host
      }
    }
    #expect(askedInAMinute(among: [silent]).count == 13)
    #expect(askedInAMinute(among: [silent, other]) == Array(repeating: "other", count: 13))
    schedule.record(StoreError(.timeout, ""), of: silent)
    #expect(askedInAMinute(among: [silent, other]) == ["silent"])
  }

  /// That is more than a whole lease leaves open, and more than the eight that the HTTP client pools for one host.
  @Test func `an attempt gets a new connection beside twelve dead ones`() async throws {
    let requests = Collected<String>()
    let node = try await FakeNode { request in
      requests.add(request)
      return requests.all.count <= 12 ? .hold("") : .value(5)
    }
    #expect(try await read(with: client(node.address)).value == 5)
    #expect(node.requests.count == 13)
  }

  @Test func `a slow request stays open until another succeeds, whose node is then asked first`() async throws {
    let hung = try await FakeNode(.hold(""))
    let good = try await FakeNode { _ in hung.requests.isEmpty ? .problem(503, "timeout") : .value(5) }
    let client = try client(hung.address, FakeNode.nobody, good.address)
    #expect(try await read(with: client).value == 5)
    for await _ in hung.closings.prefix(1) {}
    #expect(client.selector.inPreferredOrder(client.resolver.nodes).first?.name == good.address)
  }

  @Test func `a refusal ends it only if no other node of the cluster may still succeed`() async throws {
    let refusing = try await FakeNode(.problem(403, "forbidden"))
    let count = NIOLockedValueBox(0)
    let recovering = try await FakeNode { _ in
      count.withLockedValue { count in
        count += 1
        return count > 3 ? .value(5) : .problem(503, "no_majority")
      }
    }
    #expect(try await read(with: client(refusing.address, recovering.address)).value == 5)
    let error = await #expect(throws: StoreError.self) {
      try await read(with: client(FakeNode.nobody, refusing.address))
    }
    #expect(error?.refusal?.status == 403)
  }

  @Test func `the first node that responds decides the cluster, even if a later one is better`() async throws {
    let alone = try await FakeNode { _ in .value(9, state: "alone") }
    let otherCluster = try await FakeNode {
      $0.contains("cluster=") ? .problem(409, "other_cluster") : Self.other(.value(5))
    }
    #expect(try await client(alone.address, otherCluster.address).read().value == 9)
    let client = try client(alone.address, otherCluster.address)
    #expect(try await client.set(9).stamp.value == 9 && otherCluster.writes == 0)
    #expect(client.addressInOtherCluster == otherCluster.address)
    #expect(alone.requests.last?.contains("cluster=a") == true)
  }
}
