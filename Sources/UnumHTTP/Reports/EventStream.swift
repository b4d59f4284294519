// `/watch`: server-sent events (WHATWG HTML, section 9.2).
//
// Nothing is queued for a client. It gets the newest value once it has read what we sent, and never sees values that
// were replaced in between. So a client that does not read costs no more than one that does.
//
// Every block has data. Popular clients take a block without any for an empty event, so `retry:` and the heartbeat are
// single lines, which become part of the next block.

import Logging
import NIOConcurrencyHelpers
import Unum
import UnumCore
import UnumText

struct EventStream: Sendable {
  static let mediaType = "text/event-stream"
  /// A comment, which clients ignore.
  static let heartbeat = ":\n"

  let node: UnumNode
  let members: MemberListCache
  let topics: ChangeKinds
  /// Whether the client is an OpenFeature provider, which listens only to events without a name.
  let isForFlags: Bool
  /// The greatest stamp that the client has, from here or from another node.
  var seen: Stamp?
  /// Whether the stream needs a timer of its own for heartbeats, because its server does not send them.
  let needsTimer: Bool
  var shownState: Readiness?
  var shownMembers: [Member] = []
  var shownLine: UInt64 = 0

  /// Writes events until the wait is cancelled, the client disconnects or the node stops.
  /// - Parameter isAllowed: whether the client may still read. A client that lags may have lost its token long ago.
  @concurrent func write(
    with write: RouteResponse.Writer, until cancellation: RequestCancellation, while isAllowed: () -> Bool
  )
    async throws
  {
    let changes = node.changes(of: topics.union(.readiness))
    cancellation.whenCancelled { [wakeup = changes.wakeup] in wakeup.finish() }
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      if needsTimer {
        tasks.addTask { [wakeup = changes.wakeup] in
          while (try? await Task.sleep(for: .seconds(HTTPLimits.heartbeatSeconds))) != nil { wakeup.yield() }
        }
      }
      defer { tasks.cancelAll() }
      var stream = self
      // This tells a browser to come back a second after the stream ends. It then sends the id of the last event.
      try await write("retry: 1000\n")
      while await changes.next() {
        let events = stream.pendingEvents()
        guard isAllowed() else { return }
        try await write(events.isEmpty ? EventStream.heartbeat : events)
      }
    }
  }

  /// The events that the client does not have yet. Only a value has an id, so the client keeps that of the last one.
  private mutating func pendingEvents() -> String {
    var text = ""
    if topics.contains(.readiness), case let state = node.servingState, state != shownState {
      shownState = state
      text += event("state", ["state": state])
    }
    // Another node may have shown the client a newer stamp.
    if case let stamp = node.current, seen.map({ stamp.isNews(after: $0) }) ?? true, !node.lacksValue(holding: stamp) {
      seen = stamp
      text += "id: \(stamp.text)\n" + event("value", JSON.WithTimeLeft(stamp, node.timeLeft(of: stamp)))
    }
    if isForFlags, !text.isEmpty { text += "data: {\"type\":\"refetchEvaluation\"}\n\n" }
    if topics.contains(.members) { text += memberEvents() }
    if topics.contains(.log) {
      for line in node.recentLines where line.number > shownLine {
        shownLine = line.number
        let time = Timestamp.text(microseconds: line.time)
        text += event("log", ["time": time, "level": line.level.rawValue, "message": line.message])
      }
    }
    return text
  }

  private mutating func memberEvents() -> String {
    let now = members.list(of: node, forcesRefresh: shownMembers.isEmpty)
    defer { shownMembers = now }
    guard now != shownMembers else { return "" }
    return MemberEvent.between(shownMembers, and: now).map { change in
      switch change {
      case .changed(var member):
        // Omit the role, because no event follows when it changes.
        member.role = nil
        if node.lacksValue { member.stamp = nil }
        return event("member", member)
      case .forgotten(let address): return event("member", ["address": address.description, "status": "forgotten"])
      }
    }.joined()
  }

  private func event(_ name: String, _ data: some Encodable) -> String {
    "event: \(name)\ndata: \(JSON.text(data))\n\n"
  }
}

/// One copy of the member list for all streams, made once per change, because making it holds up the protocol.
final class MemberListCache: Sendable {
  private let last = NIOLockedValueBox<(changes: UInt64, members: [Member])?>(nil)

  /// The members. With `forcesRefresh`, their RTTs and convergence are up to date too.
  func list(of node: UnumNode, forcesRefresh: Bool) -> [Member] {
    last.withLockedValue { last in
      let changes = node.memberChanges
      if let last, last.changes == changes, !forcesRefresh { return last.members }
      let members = node.members
      last = (changes, members)
      return members
    }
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
