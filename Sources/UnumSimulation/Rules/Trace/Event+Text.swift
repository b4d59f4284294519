// Events and effects as short sentences, for traces.

import UnumCore

extension Event {
  var description: String {
    switch self {
    case .timePassed: "its timer fires"
    case .received(let bytes, let from): "\(datagram(bytes)) from \(from)"
    case .datagramDropped(let reason, let from): "a datagram from \(from), dropped unread: \(reason.rawValue)"
    case .writeRequested(let write, let request): "request \(request.number): \(write.description)"
    case .readRequested(let request, _): "request \(request.number): read"
    case .notified(let stamp, let notifier, let request, _):
      "request \(request.number): notify of \(stamp.description) by \(notifier)"
    case .resolved(let seed, _, let failure?): "seed \(seed): \(failure)"
    case .resolved(let seed, let addresses, failure: nil): "seed \(seed) is at \(spaceSeparated(addresses))"
    case .notifyDelivered(let member, let receiver?) where receiver != member:
      "\(receiver) answered the notify to \(member)"
    case .notifyDelivered(let member, _): "\(member) answered the notify"
    case .connectionEnded(let member): "the connection to \(member) ended"
    case .dialCompleted(let member, isOpen: true): "\(member) accepts a connection"
    case .dialCompleted(let member, isOpen: false): "\(member) refuses a connection"
    case .copiesUnwanted(let request): "request \(request.number) stopped waiting"
    case .statusRequested: "a client wants the cluster's status"
    case .watchesChanged(let applied): "its watches have applied: \(applied.map { $0?.text ?? "none" })"
    case .alarmsChanged(let alarms) where alarms.isEmpty: "its alarms are: none"
    case .alarmsChanged(let alarms): "its alarms are: \(alarms.names.joined(separator: " "))"
    case .stored: "its disk has the stamp"
    case .storeFailed(let reason): "its disk failed: \(reason)"
    case .moved(let identity): "its address is now \(identity.address)"
    case .drainRequested: "it is about to leave"
    case .leaveRequested: "it is asked to leave"
    }
  }
}

extension Effect {
  /// The effect for a line of a trace; empty for a report, because the caller uses the log's wording for that. It is
  /// also empty for `confirmFresh`, which follows every ack.
  var description: String {
    switch self {
    case .send(let bytes, let to): "\(datagram(bytes)) to \(to)"
    case .notify(let target, let stamp, _): "notify of \(stamp.description) to \(target.http)"
    case .keepConnections(let members) where members.isEmpty: "monitors nobody"
    case .keepConnections(let members): "monitors \(spaceSeparated(members))"
    case .publishMembers: "has another list of members"
    case .publishStatus(let round): "has finished round \(round) of asking for the status"
    case .dial(_, let http): "tries \(http)"
    case .publish(let stamp): "holds \(stamp.description)"
    case .retract(let stamp): "holds \(stamp.description) in place of a stamp above the ceiling"
    case .accepted(let request, let stamp): "waits for copies of \(stamp.description) for request \(request.number)"
    case .complete(let request, let result): "answers request \(request.number): \(result.description)"
    case .storeVotes(let record, _, _): "stores \(record.description)"
    case .store(let stamp, _, _): "stores \(stamp.description)"
    case .resolve(let seed): "looks up seed \(seed)"
    case .publishState(let state): "is \(state.stateDescription)"
    case .report, .confirmFresh: ""
    case .left(let confirmed): "has left, confirmed by \(confirmed)"
    }
  }
}

extension RequestResult {
  var description: String {
    switch self {
    case .done(let stamp): "it is \(stamp.description)"
    case .conditionFailed(let stamp): "the condition fails at \(stamp.description)"
    case .overflow(let stamp): "the sum overflows at \(stamp.description)"
    case .timerRunning(let stamp): "a timer runs at \(stamp.description)"
    case .notApplied(let problem): "not applied (\(problem.code.rawValue))"
    case .unknown(let problem): "unknown (\(problem.code.rawValue))"
    case .copied(let receipt) where receipt.isSuperseded != false: "\(receipt.stamp.description) is \(receipt.outcome)"
    case .copied(let receipt): "\(receipt.copies) of \(receipt.needed) hold \(receipt.stamp.description)"
    case .aboveCeiling(let ceiling): "above generation \(ceiling)"
    case .noVoters: "that needs voters"
    case .otherCluster: "that is another cluster's value"
    case .noSize: "a majority needs a size"
    case .overloaded: "too many are waiting"
    case .notReady(let reason): "this node is \(reason.stateDescription)"
    case .notStored(let reason): "the disk failed (\(reason))"
    case .notAgreed: "the voters have not agreed on that"
    }
  }
}

extension NodeState {
  /// The words after "the node is".
  fileprivate var stateDescription: String { unreadyReason?.stateDescription ?? valueState.rawValue }
}

extension UnreadyReason {
  /// The words after "the node is".
  fileprivate var stateDescription: String {
    switch self {
    case .starting: "starting"
    case .leaving: "leaving"
    case .unreachable(.unreachable, let member): "unreachable for \(member)"
    case .unreachable(.taken, let member): "at an address where \(member) finds another process"
    case .blockedByPeer(let peer): "unable to learn the value from \(peer.node)"
    case .withoutMajority(let met, let needed): "without a majority, having met \(met) of \(needed)"
    case .silentSeed(.own(let seed)): "waiting for its seed \(seed)"
    case .silentSeed(.ofMember(let member)): "waiting for a seed of \(member)"
    case .withoutSeat: "a voter without its seat"
    case .notStoring(let reason): "without a working disk (\(reason))"
    }
  }
}

extension Write {
  var description: String {
    var text = ConsensusOperation(change, if: condition).description
    if isForced { text += ", forced" }
    if let copies { text += ", and wait for copies (\(copies.text))" }
    return text
  }
}

extension Write.Change {
  var description: String {
    switch self {
    case .set(let value): "set \(value)"
    case .setTimed(let value, let duration, nil): "set \(value) for \(duration.inLargestUnit)"
    case .setTimed(let value, let duration, let then?): "set \(value) for \(duration.inLargestUnit), then \(then)"
    case .setBit(let bit, true): "set bit \(bit) on"
    case .setBit(let bit, false): "set bit \(bit) off"
    case .add(let amount): "add \(amount)"
    }
  }
}

extension ConsensusOperation {
  var description: String {
    let action = change?.description ?? "read"
    guard let condition else { return action }
    return "\(action) if it is \(condition.text)"
  }
}

extension Ballot {
  fileprivate var description: String { "ballot \(counter) of seat \(seat)" }
}

extension ConsensusState {
  fileprivate var description: String {
    if round == 0 { return "nothing" }
    return "round \(round) with \(stamp.description)"
  }
}

extension VoterRecord {
  fileprivate var description: String {
    "a promise to \(promised.description), and \(state.description) from ballot \(accepted.counter)"
  }
}

private func spaceSeparated(_ addresses: [Address]) -> String { addresses.map(\.description).joined(separator: " ") }

/// The name of a datagram's kind, if it has one, and its length.
private func datagram(_ bytes: [UInt8]) -> String {
  let kind = DatagramPreview(bytes)?.kind?.name
  return "\(kind ?? "noise") of \(bytes.count) bytes"
}
