// The body of `/watch`: server-sent events (WHATWG HTML, section 9.2).
//
// A stream's next events depend only on its position and on the node's state. Most streams are at the same position,
// so the encoder remembers its last results, and those streams share their bytes.
//
// A blank line ends an event, and popular clients report an event even if it has no data. So no blank line follows
// `retry:` or a heartbeat: they become part of the next event.

import Logging
import NIOConcurrencyHelpers
import Unum
import UnumCore
import UnumText

/// What a stream's client has asked for, and what it has got.
struct StreamPosition: Equatable, Sendable {
  let topics: ChangeKinds
  /// Whether the client is an OpenFeature provider, which listens only to events without a name.
  var isForFlags = false
  /// The last stamp that this stream has sent, or else the stamp in `?after=`.
  var seen: Stamp?
  /// The stamp in the request's Last-Event-ID, until this stream has sent a value.
  var lastEventID: Stamp?
  var hasBegun = false
  /// The node's state as last sent to the client.
  var state: Readiness?
  /// The number of the last log line that was sent.
  var logLine: UInt64 = 0
  /// The members as the client will know them, once it has got `unsent`.
  var members: [Member] = []
  var unsent: ArraySlice<MemberEvent> = []

  /// Whether a node in this state sends its stamp to the client, which may have got a newer one from another node.
  fileprivate func needs(_ stamp: Stamp, fromNodeIn nodeState: Readiness) -> Bool {
    if let seen, !stamp.isNew(toHolderOf: seen) { return false }
    guard let lastEventID else { return true }
    // Libraries send Last-Event-ID unasked. If that field always held back older stamps, their users would hear nothing
    // after the cluster has started over. So it does that only while this node's value may be out of date.
    if nodeState == .ready { return stamp != lastEventID }
    return stamp.isNew(toHolderOf: lastEventID)
  }
}

/// Encodes the events of all streams of one node.
final class EventEncoder: Sendable {
  /// The events that take a client from one position to the next.
  private final class Step: Sendable {
    let from: StreamPosition
    let to: StreamPosition
    let piece: StreamPiece?

    init(from: StreamPosition, to: StreamPosition, piece: StreamPiece?) {
      self.from = from
      self.to = to
      self.piece = piece
    }
  }

  private struct Cache {
    var stateVersion: UInt64 = 0
    var expiry = Instant(microseconds: 0)
    var steps: [Step] = []
  }

  /// How long a step stays cached: long enough to send it to a few thousand streams. It must expire, because a timer's
  /// `left_ms` and the members' round-trip times change without a new `stateVersion`.
  static let cacheTime: Duration = .milliseconds(20)
  /// How many steps to remember: a few positions for each of the usual sets of topics. Each stream searches them.
  private static let maximumCachedSteps = 16
  /// The maximum number of member events in one piece. Encoding that many takes a millisecond, in which a server's loop
  /// serves nobody else.
  static let membersPerPiece = 32

  private let node: UnumNode
  private let cache = NIOLockedValueBox(Cache())
  /// One copy of the member list for all streams, made once per change, because the node cannot gossip while it makes
  /// the list.
  private let memberList = NIOLockedValueBox<(changeCount: UInt64, members: [Member])?>(nil)

  init(node: UnumNode) { self.node = node }

  /// Advances a position, and returns the events on the way; nil if the client has them all.
  func advance(_ position: inout StreamPosition, at now: Instant = .sinceBoot) -> StreamPiece? {
    let step = cache.withLockedValue { [position] cache in
      let version = node.stateVersion
      if version != cache.stateVersion || now >= cache.expiry {
        cache = Cache(stateVersion: version, expiry: now + Self.cacheTime)
      }
      if let step = cache.steps.last(where: { $0.from == position }) { return step }
      var next = position
      let piece = StreamPiece(events(advancing: &next))
      let step = Step(from: position, to: next, piece: piece)
      cache.steps = cache.steps.suffix(Self.maximumCachedSteps - 1) + [step]
      return step
    }
    position = step.to
    return step.piece
  }

  private func events(advancing position: inout StreamPosition) -> String {
    var text = ""
    // This tells a browser to reconnect a second after the stream ends. It then sends the id of the last event.
    if !position.hasBegun { text = "retry: 1000\n" }
    position.hasBegun = true
    text += valueEvents(advancing: &position)
    if position.topics.contains(.members) { text += memberEvents(advancing: &position) }
    if position.topics.contains(.log) { text += logEvents(advancing: &position) }
    return text
  }

  /// Events for the node's state and value. Only value events have an id, so Last-Event-ID is the client's last stamp.
  private func valueEvents(advancing position: inout StreamPosition) -> String {
    var text = ""
    // Read the state before the stamp. Otherwise a stamp from before the node was ready could pass as current.
    let state = node.state.valueState
    if position.topics.contains(.readiness), state != position.state {
      position.state = state
      text += event("state", ["state": state])
    }
    if let stamp = node.current, position.needs(stamp, fromNodeIn: state) {
      position.seen = stamp
      position.lastEventID = nil
      text += "id: \(stamp.text)\n" + event("value", JSON.WithTimeLeft(stamp, node.timeLeft(of: stamp)))
    }
    if position.isForFlags, !text.isEmpty { text += "data: {\"type\":\"refetchEvaluation\"}\n\n" }
    return text
  }

  private func logEvents(advancing position: inout StreamPosition) -> String {
    let lines = node.recentLines.filter { $0.number > position.logLine }
    if let lastLine = lines.last { position.logLine = lastLine.number }
    return lines.map { line in
      let time = Timestamp.text(microseconds: line.time)
      return event("log", ["time": time, "level": line.level.rawValue, "message": line.message])
    }.joined()
  }

  private func memberEvents(advancing position: inout StreamPosition) -> String {
    // A long list of changes goes out in several pieces. Look for new changes only when the backlog fits into this
    // piece. We must look then, because no further wakeup comes for a change that happened during earlier pieces.
    let isLastPiece = position.unsent.count <= Self.membersPerPiece
    if isLastPiece {
      let isNewStream = position.members.isEmpty
      let current = members(forcingRefresh: isNewStream)
      if current != position.members { position.unsent += MemberEvent.between(position.members, and: current) }
      position.members = current
    }
    let batch = position.unsent.prefix(Self.membersPerPiece)
    position.unsent = position.unsent.dropFirst(batch.count)
    // An empty slice would keep the whole array in memory.
    if position.unsent.isEmpty { position.unsent = [] }
    return batch.map(event).joined()
  }

  /// The members. With `forcingRefresh`, their RTTs and convergence are up to date too.
  private func members(forcingRefresh: Bool) -> [Member] {
    memberList.withLockedValue { cached in
      let changeCount = node.memberChanges
      if !forcingRefresh, let cached, cached.changeCount == changeCount { return cached.members }
      let members = node.members
      cached = (changeCount, members)
      return members
    }
  }

  private func event(about change: MemberEvent) -> String {
    switch change {
    case .changed(var member):
      // Omit the role. A change of role causes no event, so the client's copy would become stale.
      member.role = nil
      if node.current == nil { member.stamp = nil }
      return event("member", member)
    case .forgotten(let address): return event("member", ["address": address.description, "status": "forgotten"])
    }
  }

  private func event(_ name: String, _ data: some Encodable) -> String {
    "event: \(name)\ndata: \(JSON.text(data))\n\n"
  }
}

extension Stamp {
  /// Whether a client that has `clientStamp` should get this stamp. Usually that means that this stamp is newer.
  func isNew(toHolderOf clientStamp: Stamp) -> Bool {
    if self > clientStamp { return true }
    // Generation 0 is only some node's initial value, so any other stamp replaces it.
    if clientStamp.generation == 0, self != clientStamp { return true }
    guard clientStamp > self else { return false }
    // The client's stamp is higher than ours. We replace it only if its generation is impossibly high (see
    // `GenerationCeiling`): the client has then made a mistake, or holds a stamp that the cluster has discarded.
    let ceiling = GenerationCeiling(wall: Now.timeOfDay, released: Settings().released)
    return clientStamp.generation > ceiling.forMembers
  }
}
