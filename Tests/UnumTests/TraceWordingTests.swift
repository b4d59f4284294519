// A trace must be plain text, but Swift prints a value without a description as code. These tests describe a sample of
// every enum case that a trace shows. They also compare the samples with the sources, so that no new case is forgotten.
//
// The payloads of the samples are arbitrary.

import TestHelpers
import Testing
import Unum
import UnumCore

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

private let peer = Address(ipv4: 0x0A00_0001, port: 7946)
private let stamp = Stamp(generation: 3, value: 5)
private let request = RequestID(1)
private let identity = Identity(address: peer, name: "n1", httpPort: 8080)
private let votes = VoterRecord(identity: 1)
private let connectivities: [Connectivity] = [.synchronised, .first, .cutOff]
private let incompatibilities: [IncompatiblePeer.Reason] = [
  .version(9), .cluster, .otherKey, .noKey, .peerIsItselfBlocked,
]
private let incompatiblePeers = incompatibilities.map { IncompatiblePeer($0, peer) }

private var events: [Event] {
  var events: [Event] = [
    .timePassed,
    .received([1], from: peer),
    .notified(stamp, by: "n1", request),
    .operationRequested(ConsensusOperation(.read, if: stamp), request, within: .seconds(1)),
    .resolved(seed: 0, [peer], failure: nil),
    .resolved(seed: 0, [], failure: "no such name"),
    .notifyDelivered(peer),
    .connectionEnded(peer),
    .dialCompleted(peer, isOpen: true),
    .copiesUnwanted(request),
    .statusRequested,
    .copiesWanted(stamp, .count(2), within: .seconds(1), request),
    .alarmsChanged(AlarmSet(rawValue: .max)),
    .stored,
    .storeFailed("full"),
    .moved(to: identity),
    .drainRequested,
    .leaveRequested,
  ]
  for reason in DropReason.allCases { events.append(.datagramDropped(reason, from: peer)) }
  for change in [Write.Change.set(1), .setTimed(1, for: .seconds(1), then: 2), .setBit(1, to: true), .add(1)] {
    events.append(.writeRequested(change, request, isForced: true))
  }
  return events
}

private var unreadyReasons: [UnreadyReason] {
  var reasons: [UnreadyReason] = [
    .starting, .withoutMajority(met: 1, needed: 2), .withoutSeat, .notStoring("full"), .leaving,
  ]
  for problem in AdvertisedAddressProblem.allCases { reasons.append(.unreachable(problem, by: peer)) }
  return reasons + incompatiblePeers.map(UnreadyReason.blockedByPeer)
}

private var results: [RequestResult] {
  var results: [RequestResult] = [
    .done(stamp),
    .conditionFailed(stamp),
    .overflow(stamp),
    .timerRunning(stamp),
    .notAgreed(current: stamp),
    .copied(Receipt(stamp: stamp, copies: 1, onDisk: 1, needed: 2, members: 2, behind: ["n1"], waited: .zero)),
    .aboveCeiling(9),
    .overloaded,
    .notStored("full"),
  ]
  for problem in ConsensusProblem.allCases { results += [.notApplied(problem), .unknown(problem)] }
  return results + unreadyReasons.map(RequestResult.notReady)
}

private var reports: [Report] {
  var reports: [Report] = [
    .valueChanged(from: stamp, to: stamp, notifier: "n1"),
    .timerEnded(stamp),
    .stampGivenUp(stamp, for: stamp),
    .note(.clocksDiffer(name: "n1", peer, by: .seconds(1))),
    .note(.sizeTooSmall(size: 1)),
    .memberElsewhere(name: "n1", peer, source: peer),
    .writeOverwritten(stamp, by: stamp),
    .writesUnknown(1, since: stamp),
    .writesReplaced(through: stamp),
    .memberForgotten(name: "n1", peer),
    .summary(members: [], active: 1, stamp: stamp),
    .stalled(.seconds(1)),
    .seedUnresolved(seed: 0, failure: "no"),
    .unknownGroup(through: peer, member: peer),
    .refuted(.dead, incarnation: 1),
    .consensus(.seated),
    .consensus(.proposing(ballot: 1)),
  ]
  let reasons: [StatusChangeReason] = [
    .localNode, .joined, .reported(by: peer), .presumed(reportedBy: peer), .refuted, .probeFailed, .connectionLost,
    .suspicionExpired(missedPings: 1), .portRefused(missedPings: 1), .announced,
  ]
  for reason in reasons { reports.append(.memberChanged(name: "n1", peer, from: .alive, to: .dead, because: reason)) }
  return reports + connectivities.map(Report.ready)
}

private var effects: [Effect] {
  var effects: [Effect] = [
    .send([1], to: peer),
    .notify(.member(peer, http: peer), stamp, Lineage.unknown),
    .notify(.peer(0), stamp, Lineage.unknown),
    .keepConnections([peer]),
    .dial(peer, http: peer),
    .publish(stamp),
    .retract(stamp),
    .publishMembers,
    .publishStatus(round: 1),
    .confirmFresh,
    .store(stamp, Lineage.unknown, timeLeft: .seconds(1)),
    .storeVotes(votes, stamp, timeLeft: .seconds(1)),
    .resolve(seed: 0),
    .left(confirmed: 1),
  ]
  for result in results { effects.append(.complete(request, result)) }
  return effects + [.publishState(NodeState())] + reports.map(Effect.report)
}

private var consensusMessages: [ConsensusMessage] {
  let time = Instant(microseconds: 1)
  let id = ForwardID(process: 1, number: 1)
  let operations = [ConsensusOperation(.read)]
  var token = ForwardingToken(process: 1, expires: time)
  var messages: [ConsensusMessage] = [
    .prepare(.zero),
    .accept(.zero, .blank),
    .vote(votes),
    .commit(ConsensusState(round: 1, stamp: stamp, seats: [])),
    .submit(identity: 1, Batch(id: 1, after: 1, operations: operations)),
    .poll(nonce: 1, sentAt: time),
    .forwardingTokenWanted(sentAt: time),
    .verdict(id, .applied(before: stamp), token),
    .forward(ForwardedBatch(id: id, forwardingToken: token, timeout: .zero, operations: operations)),
  ]
  for problem in ConsensusProblem.allCases {
    token.problem = problem
    messages += [.verdict(id, .notApplied(problem), token), .verdict(id, .unknown(problem), token)]
    messages.append(.forwardingToken(token, VoterView(states: [.cutOff], proposer: 0), requestSentAt: time))
  }
  for disk in DiskHealth.allCases {
    let response = PollResponse(
      nonce: 1, identity: 1, accepted: .zero, round: 1, highestBallot: .zero, disk: disk, holdsSeat: true,
      isProposing: true,
      responsiveSeats: SeatSet(), impasse: .disksLost)
    messages.append(.pollResponse(response))
  }
  return messages
}

private var messages: [Message] {
  let bodies: [Message.Body] = [
    .ping(target: peer), .ack, .misdirected, .join, .pingRequest(target: peer, deadline: 1), .nack, .gossip,
    .indirectAck(target: peer, incarnation: 1), .pull(after: peer, buckets: [1]), .page(more: true), .directMail,
    .notice(.unreachable), .notice(.taken),
  ]
  let rumour = Record(address: peer, incarnation: 1, state: .suspect, name: "n1", httpPort: 1, accuser: peer)
  return (bodies + consensusMessages.map(Message.Body.consensus)).map {
    Message(sender: .init(address: peer, incarnation: 1), stamp: stamp, digest: 1, body: $0, rumours: [rumour])
  }
}

struct TraceWordingTests {
  /// Whether the text has a qualified name, a name in camel case, or a list of arguments. `NewVal` is the log's word.
  private func looksLikeSwift(_ text: String) -> Bool {
    text.replacing("NewVal:", with: "").contains(/\w\.[A-Z]|[a-z][A-Z]|\w\(/)
  }

  /// The enum cases anywhere in a value, each as `Type.case`.
  private func cases(in value: Any) -> [String] {
    let mirror = Mirror(reflecting: value)
    let inner = mirror.children.flatMap { cases(in: $0.value) }
    guard mirror.displayStyle == .enum else { return inner }
    // A case with a payload is the label of its only child. A case without one prints as its name.
    let caseName = mirror.children.first?.label ?? "\(value)"
    return inner + ["\(mirror.subjectType).\(caseName)"]
  }

  @Test func `no event, effect or message reads like Swift code`() {
    // First make sure that the check recognises values without a description.
    for code in ["\(UnreadyReason.notStoring("full"))", "\(ConsensusProblem.noSeat)", "\(request)"] {
      #expect(looksLikeSwift(code))
    }

    var lines = events.map(\.description) + effects.map(\.description) + messages.map(\.description)
    for report in reports { lines += LogFormatter(seeds: ["n1"]).lines(for: report).map(\.message) }
    #expect(lines.filter(looksLikeSwift) == [])
  }

  @Test(arguments: [
    "Events/Event", "Events/Effect", "Events/RequestResult", "Events/Status/UnreadyReason", "Wire/Message",
    "Wire/ConsensusMessage",
  ])
  func `the samples have every case that the core declares`(file: String) throws {
    let source = try String(contentsOfFile: "\(repositoryRoot)/Sources/UnumCore/\(file).swift", encoding: .utf8)
    // The enum that the current line belongs to.
    var type: Substring = ""
    var declared: Set<String> = []
    for line in source.split(separator: "\n") {
      if let match = line.prefixMatch(of: /\s*package enum (?<name>\w+)/) { type = match.name }
      // A message does not store its kind, which follows from its body.
      guard type != "Kind", let match = line.prefixMatch(of: /\s*(?:indirect )?case (?<name>\w+)/) else { continue }
      declared.insert("\(type).\(match.name)")
    }

    let sampled = cases(in: events) + cases(in: effects) + cases(in: messages)
    #expect(!declared.isEmpty)
    #expect(declared.subtracting(sampled) == [])
  }
}
