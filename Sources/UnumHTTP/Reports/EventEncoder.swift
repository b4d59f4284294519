// What `/watch` says: server-sent events (WHATWG HTML, section 9.2).
//
// A stream's next events depend only on its position and on the node's state. Most streams are at the same position,
// so the encoder remembers its last results, and those streams share their bytes.
//
// Every block has data. Popular clients take a block without any for an empty event, so `retry:` and the heartbeat are
// single lines, which become part of the next block.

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
  /// The greatest stamp that the client has, from here or from another node.
  var seen: Stamp?
  var hasBegun = false
  var state: Readiness?
  var logLine: UInt64 = 0
  /// The members as the client will know them, once it has got `unsent`.
  var members: [Member] = []
  var unsent: ArraySlice<MemberEvent> = []
}

/// Encodes the events of all streams of one node.
final class EventEncoder: Sendable {
  /// The events that lead from one position to the next.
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

  /// How long a step is shared. A timer's `left_ms` and the members' round trips change without an event, and are at
  /// most this old. Some thousand streams get a step in that time.
  static let cacheTime: Duration = .milliseconds(20)
  /// The most steps to remember: a few positions for each of the usual sets of topics. Each stream searches them.
  private static let cachedSteps = 16
  /// The most members in one piece. Encoding them takes a millisecond, in which a server's loop serves nobody else.
  static let membersPerPiece = 32

  private let node: UnumNode
  private let cache = NIOLockedValueBox(Cache())
  /// One copy of the member list for all streams, made once per change, because making it holds up the protocol.
  private let memberList = NIOLockedValueBox<(changes: UInt64, members: [Member])?>(nil)

  init(node: UnumNode) { self.node = node }

  /// Advances a position, and returns the events on the way; nil if the client has them all.
  func advance(_ position: inout StreamPosition, at now: Instant = .sinceBoot) -> StreamPiece? {
    let step = cache.withLockedValue { [position] cache in
      if case let version = node.stateVersion, version != cache.stateVersion || now >= cache.expiry {
        cache = Cache(stateVersion: version, expiry: now + Self.cacheTime)
      }
      if let step = cache.steps.last(where: { $0.from == position }) { return step }
      var next = position
      let piece = StreamPiece(events(after: &next))
      let step = Step(from: position, to: next, piece: piece)
      cache.steps = cache.steps.suffix(Self.cachedSteps - 1) + [step]
      return step
    }
    position = step.to
    return step.piece
  }

  private func events(after position: inout StreamPosition) -> String {
    // This tells a browser to come back a second after the stream ends. It then sends the id of the last event.
    var text = position.hasBegun ? "" : "retry: 1000\n"
    position.hasBegun = true
    text += valueEvents(after: &position)
    if position.topics.contains(.members) { text += memberEvents(after: &position) }
    if position.topics.contains(.log) { text += logEvents(after: &position) }
    return text
  }

  /// The node's state and its value. Only a value has an id, so the client keeps that of the last one.
  private func valueEvents(after position: inout StreamPosition) -> String {
    var text = ""
    if position.topics.contains(.readiness), case let state = node.servingState, state != position.state {
      position.state = state
      text += event("state", ["state": state])
    }
    // Another node may have shown the client a newer stamp.
    if let stamp = node.current, position.seen.map({ stamp.isNews(after: $0) }) ?? true {
      position.seen = stamp
      text += "id: \(stamp.text)\n" + event("value", JSON.WithTimeLeft(stamp, node.timeLeft(of: stamp)))
    }
    if position.isForFlags, !text.isEmpty { text += "data: {\"type\":\"refetchEvaluation\"}\n\n" }
    return text
  }

  private func logEvents(after position: inout StreamPosition) -> String {
    let lines = node.recentLines.filter { $0.number > position.logLine }
    position.logLine = lines.last?.number ?? position.logLine
    return lines.map { line in
      let time = Timestamp.text(microseconds: line.time)
      return event("log", ["time": time, "level": line.level.rawValue, "message": line.message])
    }.joined()
  }

  private func memberEvents(after position: inout StreamPosition) -> String {
    // Look for changes before the last piece, because no wakeup follows for those that came during the earlier ones.
    if position.unsent.count <= Self.membersPerPiece {
      let now = members(forcingRefresh: position.members.isEmpty)
      if now != position.members { position.unsent += MemberEvent.between(position.members, and: now) }
      position.members = now
    }
    let due = position.unsent.prefix(Self.membersPerPiece)
    // An empty slice would keep the whole array.
    position.unsent = due.count < position.unsent.count ? position.unsent.dropFirst(due.count) : []
    return due.map(event).joined()
  }

  /// The members. With `forcingRefresh`, their RTTs and convergence are up to date too.
  private func members(forcingRefresh: Bool) -> [Member] {
    memberList.withLockedValue { last in
      let changes = node.memberChanges
      if let last, last.changes == changes, !forcingRefresh { return last.members }
      let members = node.members
      last = (changes, members)
      return members
    }
  }

  private func event(about change: MemberEvent) -> String {
    switch change {
    case .changed(var member):
      // Omit the role, because no event follows when it changes.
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
  /// Whether to show this stamp to a client that has `known`: if it is newer; if `known` is another node's initial
  /// value; or if `known` is above the ceiling, and so a mistake or a stamp that the cluster has discarded.
  func isNews(after known: Stamp) -> Bool {
    self > known || known.generation == 0 && self != known
      || self < known
        && known.generation > GenerationCeiling(wall: Now.timeOfDay, released: Settings().released).forMembers
  }
}

extension UnumNode {
  /// The value of `Unum-State`.
  var servingState: Readiness { serving.map { Readiness(.ready($0)) } ?? .unready }
}
