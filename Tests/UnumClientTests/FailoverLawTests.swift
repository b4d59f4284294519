// The laws of `Failover`, for all answers of three nodes, for each kind of call, with and without the cluster's name.

import Testing

@testable import UnumClient

struct FailoverLawTests {
  private typealias Behaviour = SimulatedNode.Behaviour

  private static let names: [String?] = ["shop", nil]

  private static func triples<Element>(of elements: [Element]) -> [[Element]] {
    elements.flatMap { first in elements.flatMap { second in elements.map { third in [first, second, third] } } }
  }

  @Test(arguments: CallKind.allCases, names)
  func `the laws hold for all answers`(kind: CallKind, name: String?) throws {
    for behaviours in Self.triples(of: Behaviour.allCases) {
      try checkLaws(kind, behaviours.map { SimulatedNode(behaviour: $0) }, name: name)
    }
  }

  /// The latencies are below the delay of the next probe, above it, and above an address's precedence.
  @Test(arguments: CallKind.allCases, names)
  func `the laws hold for answers that come late and in any order`(kind: CallKind, name: String?) throws {
    let latencies: [Duration] = [.milliseconds(1), .milliseconds(350), .seconds(3)]
    let orders = Self.triples(of: latencies).filter { Set($0).count == 3 }
    let answers: [Behaviour] = [
      .sound, .cutOff, .otherCluster, .denies, .behind, .refusesRequest, .losesResponse, .hung,
    ]
    for behaviours in Self.triples(of: answers) {
      for order in orders {
        try checkLaws(kind, zip(behaviours, order).map { SimulatedNode(behaviour: $0, latency: $1) }, name: name)
      }
    }
  }

  /// Only a plain read meets a 401 before the choice, because the other calls probe a route that needs no token.
  @Test func `the laws hold for a read without the cluster's name at nodes that ask for the token`() throws {
    let orders = Self.triples(of: [Duration.milliseconds(1), .milliseconds(350), .seconds(3)])
    for behaviours in Self.triples(of: [Behaviour.sound, .cutOff, .otherCluster, .denies, .closed, .hung]) {
      for order in orders {
        let nodes = zip(behaviours, order).map { SimulatedNode(behaviour: $0, latency: $1, needsToken: true) }
        try checkLaws(.read, nodes, name: nil)
      }
    }
  }

  private func checkLaws(_ kind: CallKind, _ nodes: [SimulatedNode], name: String?) throws {
    let call = SimulatedCall(kind, nodes, cluster: name)
    let mayChoose = name == nil ? call.hasChosenRightly : call.cluster == name
    let mustRefuse = kind == .write && name == nil && call.doFirstAnswersDiffer
    let laws = [
      call.sendsNothingAfterUnknownOutcome, mayChoose && call.keeps(to: call.cluster),
      mustRefuse || call.usesSoundNode(of: call.cluster), mustRefuse || call.namesEachAddress,
      name == nil || call.waitsForNoTimeout, call.hasConflict == mustRefuse,
      call.tokenRecipients.allSatisfy { nodes[$0].head?.cluster == call.cluster },
    ]
    guard let broken = laws.firstIndex(of: false) else { return }
    try #require(Bool(false), "law \(broken + 1) is broken by \(nodes): \(call.error?.description ?? "served")")
  }
}

extension SimulatedCall {
  /// Whether the call has the cluster on which two addresses agree, or that of the first address that answers within
  /// its two seconds. A write must not go by that address alone if another answers in time.
  fileprivate var hasChosenRightly: Bool {
    if hasConflict { return cluster == nil && requests.isEmpty }
    // A plain read is its own probe, so a node that loses its response has not answered.
    let answering = nodes.filter { $0.head != nil && (kind != .read || $0.behaviour != .losesResponse) }
    let punctual = answering.filter { $0.latency < .seconds(2) }
    if punctual.count(where: { $0.head?.cluster == cluster }) >= 2 { return true }
    if kind == .write, punctual.count >= 2 { return false }
    return cluster == (punctual.first ?? answering.first)?.head?.cluster
  }

  /// An answer that comes after its two seconds may be too late to count.
  fileprivate var doFirstAnswersDiffer: Bool {
    let firstAnswers = answers.prefix(2).map { nodes[$0] }
    guard Set(firstAnswers.map(\.head?.cluster)).count == 2 else { return false }
    return firstAnswers.allSatisfy { $0.latency < .seconds(2) } || hasConflict
  }

  fileprivate var sendsNothingAfterUnknownOutcome: Bool {
    guard kind == .write else { return error?.code != .unknown }
    let lost = requests.firstIndex { nodes[$0.index].behaviour == .losesResponse }
    guard let lost else { return error?.code != .unknown }
    return lost == requests.count - 1 && error?.code == .unknown
  }

  fileprivate func keeps(to cluster: String?) -> Bool {
    let areRequestsNamed = requests.allSatisfy { $0.cluster == cluster && nodes[$0.index].head?.cluster == cluster }
    guard let last = server ?? decider else { return areRequestsNamed }
    return areRequestsNamed && nodes[last].head?.cluster == cluster && table.cluster == cluster
  }

  fileprivate func usesSoundNode(of cluster: String?) -> Bool {
    if let decider, nodes[decider].head?.state == .ready {
      let behaviour = nodes[decider].behaviour
      return behaviour == .refusesRequest || (behaviour == .losesResponse && kind == .write)
    }
    let soundIndices = nodes.indices.filter { isSound(nodes[$0]) && nodes[$0].head?.cluster == cluster }
    return soundIndices.isEmpty || soundIndices.contains { $0 == server }
  }

  private func isSound(_ node: SimulatedNode) -> Bool {
    switch node.behaviour {
    case .sound, .otherCluster: true
    case .slowDisk, .degradedDisk: kind != .write
    default: false
    }
  }

  fileprivate var namesEachAddress: Bool {
    guard let error, decider == nil else { return true }
    let addresses = Self.endpoints.prefix(nodes.count).map(\.name)
    return error.failures.map(\.address).sorted() == addresses && addresses.allSatisfy(error.description.contains)
  }

  /// Each address may cost the delay of one probe, and each node that gets the request may cost two responses.
  fileprivate var waitsForNoTimeout: Bool {
    guard let quickest = nodes.filter({ $0.behaviour == .sound }).map(\.latency).min() else {
      return true
    }
    let requestTime = requests.map { nodes[$0.index].latency }.reduce(.zero, +)
    return elapsed - requestTime <= Self.probeDelay * nodes.count + quickest
  }
}
