/// Merges the streams of all nodes into the events of a watch. It has no clock of its own, so tests need not wait.
struct WatchStateMachine {
  /// The state of one node's stream.
  private struct Source {
    let node: Endpoint
    /// The stream's headers; nil unless a stream is open.
    var head: NodeHeaders?
    var stamp: Stamp?
    /// Why the last stream ended.
    var failure: NodeError?
    var event = NodeEvent()
    /// Whether the next stream should open at once.
    var isDue = false
    /// Whether we are ending the stream only to open it with other parameters.
    var isReopening = false
    var backoff = WatchBackoff()
    /// Whether the node has sent a line, if only a heartbeat, well after the last stamp began to look lost.
    var hasConfirmed = false
  }

  /// How long a problem must last before a warning. Shorter ones are a restart, or a write that is still on its way.
  static let warningDelay: Duration = .seconds(2)
  /// How many nodes of one name to follow. With two, a hung node costs no time; more would only add load.
  private static let streamsPerName = 2

  private var sources: [Source] = []
  private(set) var cluster: String?
  /// The last stamp that was reported, or else the one that the client has seen.
  private(set) var last: Stamp?
  private var hasReported = false
  private var wasAnswered = false
  /// The present kind of problem, and those of its causes that have been reported.
  private var problem: (warning: ValueWatch.Warning, since: ContinuousClock.Instant, said: Set<String>)?
  private var hasWarned = false
  /// Since when connected nodes answer, and no node holds `last`.
  private var lostSince: ContinuousClock.Instant?
  private let retriesAtStart: Bool
  private var began: ContinuousClock.Instant

  /// Makes a machine that has no nodes until `update` names them.
  init(cluster: String?, last: Stamp?, retriesAtStart: Bool, at now: ContinuousClock.Instant) {
    self.cluster = cluster
    self.last = last
    self.retriesAtStart = retriesAtStart
    began = now
  }

  /// Sets the current nodes, and returns the new ones. A node that is gone stays for as long as its stream is open.
  mutating func update(_ nodes: [Endpoint], at now: ContinuousClock.Instant) -> [Endpoint] {
    if sources.allSatisfy({ $0.node.lookup != nil }) { began = now }
    sources.removeAll { source in
      let isGone = source.head == nil && source.failure != nil && !nodes.contains { $0.name == source.node.name }
      return isGone || source.node.lookup != nil
    }
    let new = nodes.filter { place(of: $0) == nil }
    let all = sources + new.map { Source(node: $0, failure: $0.lookupFailure) }
    // The order of the addresses decides the cluster, whichever name was looked up first.
    let order = nodes.map(\.given)
    sources = all.sorted { order.firstIndex(of: $0.node.given) ?? 0 < order.firstIndex(of: $1.node.given) ?? 0 }
    return new.filter { $0.lookup == nil }
  }

  func has(_ node: Endpoint) -> Bool { place(of: node) != nil }

  func backoff(of node: Endpoint) -> WatchBackoff { place(of: node).map { sources[$0].backoff } ?? WatchBackoff() }

  /// Whether enough other nodes of the same name are followed.
  func isSpare(_ node: Endpoint) -> Bool {
    sources.count { $0.node.given == node.given && $0.node.name != node.name && isGood($0) } >= Self.streamsPerName
  }

  /// Whether an address lacks a good stream, so that it is worth another look-up.
  var lacksNodes: Bool { sources.contains { !isGood($0) && !isSpare($0.node) } }

  /// The nodes with open streams, if none of them is good.
  var lastResorts: [Endpoint] {
    sources.contains(where: isGood) ? [] : sources.filter { $0.head != nil && $0.head?.state != .ready }.map(\.node)
  }

  private func isGood(_ source: Source) -> Bool { source.head?.state == .ready && source.head?.cluster == cluster }

  /// Whether a connected node has sent its stamp, which may come later than the stream's headers.
  private var hasConnectedStamp: Bool { sources.contains { isGood($0) && $0.stamp != nil } }

  private func place(of node: Endpoint) -> Int? { sources.firstIndex { $0.node.name == node.name } }

  /// Takes a part of a node's stream, and throws if the stream should end.
  mutating func take(_ part: Exchange.Part, from node: Endpoint) throws(NodeError) {
    guard let place = place(of: node), !isSpare(node) else {
      // End the stream here, so that it no longer makes another node look spare.
      _ = end(node, with: nil)
      throw NodeError(node, .broken("it is not needed"))
    }
    switch part {
    case .head(let head):
      // A reopened stream goes on with the old one's stamp until its own arrives.
      sources[place] = Source(node: node, head: head, stamp: sources[place].head == head ? sources[place].stamp : nil)
      wasAnswered = true
    case .line(let line):
      sources[place].hasConfirmed = true
      guard let event = sources[place].event.add(line) else { return }
      if let stamp = event.stamp { sources[place].stamp = stamp }
      guard let state = event.state else { return }
      // Our stamp is from before the node was ready, and no newer one may follow. A new stream sends the current one.
      if sources[place].head?.state == .unready, state != .unready {
        sources[place].isDue = true
        throw NodeError(node, .unready)
      }
      sources[place].head?.state = state
    }
  }

  /// Records that a better node has answered at this address, and returns whether to end the present stream.
  mutating func foundBetter(at node: Endpoint) -> Bool {
    guard lastResorts.contains(where: { $0.name == node.name }), let place = place(of: node) else { return false }
    sources[place].isDue = true
    return true
  }

  /// Records that a stream is about to be ended and opened again. Its node still counts in between, or the watch might
  /// take a cut-off node's value, or another node's initial one.
  mutating func willReopen(_ node: Endpoint) {
    if let place = place(of: node) { sources[place].isReopening = true }
  }

  /// Records that a stream has ended, and returns whether to open the next one at once.
  mutating func end(_ node: Endpoint, with failure: NodeError?) -> Bool {
    guard let place = place(of: node) else { return false }
    if sources[place].isReopening {
      sources[place].isReopening = false
      return true
    }
    let isDue = sources[place].isDue
    var next = Source(node: node, backoff: sources[place].backoff)
    next.failure = failure ?? NodeError(node, .broken("it ended the stream"))
    next.backoff.record(failure)
    sources[place] = next
    return isDue
  }

  /// Takes a stamp as the last one. While the nodes are behind, a greater one must wait its turn: a client that keeps
  /// writing is always ahead of its streams.
  mutating func resume(from stamp: Stamp) {
    guard stamp != last else { return }
    if case .behind = problem?.warning {
      guard let last, stamp < last else { return }
    }
    last = stamp
    lostSince = nil
  }

  mutating func nextEvent(at now: ContinuousClock.Instant) throws(StoreError) -> ValueWatch.Event? {
    if hasFailedAtStart, !retriesAtStart {
      let failures = sources.compactMap(\.failure)
      throw failures.first { ($0.refusal?.status ?? 500) < 500 }.map { .refused($0) } ?? .unavailable(failures)
    }
    if cluster == nil {
      let first = sources.first { $0.head != nil || ($0.failure == nil && now - began < EndpointResolver.precedence) }
      cluster = first?.head?.cluster
    }
    let ours = sources.filter { $0.head != nil && $0.head?.cluster == cluster }
    let seemsLost = areBehind(ours) && hasConnectedStamp
    lostSince = seemsLost ? lostSince ?? now : nil
    if now - (lostSince ?? now) < Self.warningDelay {
      for place in sources.indices { sources[place].hasConfirmed = false }
    }
    guard let stamp = newStamp(among: stamps(of: ours, at: now), at: now) else {
      return report(warning(ours: ours), at: now)
    }
    last = stamp
    hasReported = true
    lostSince = nil
    return .value(stamp)
  }

  /// Whether all of these nodes hold less than the last stamp, which is more than an initial value.
  private func areBehind(_ sources: [Source]) -> Bool {
    guard let last, last.generation > 0 else { return false }
    return sources.compactMap(\.stamp).allSatisfy { $0 < last }
  }

  /// The stamp to report; nil if there is no news.
  private func newStamp(among stamps: [Stamp], at now: ContinuousClock.Instant) -> Stamp? {
    guard let best = stamps.max() else { return nil }
    // The stream of a hung node stays open for longer than we wait, and its stamp may be from before ours.
    let isLost = now - (lostSince ?? now) >= SeenStamp.resetDelay && sources.contains { isGood($0) && $0.hasConfirmed }
    if let last, last.generation > 0, !isLost {
      return best > last || best == last && !hasReported ? best : nil
    }
    return best.generation > 0 ? best : initialStamp(among: stamps, at: now)
  }

  /// The stamp to report while nobody has written; nil if it is not new. Each node has its own initial value, and the
  /// greatest may be that of one that lacks the option. So the first address decides, for as long as any node agrees.
  private func initialStamp(among stamps: [Stamp], at now: ContinuousClock.Instant) -> Stamp? {
    if hasReported, let last, stamps.contains(last) { return nil }
    let isChoosing = sources.first { $0.stamp != nil || $0.failure == nil }?.stamp == nil
    return isChoosing && now - began < EndpointResolver.precedence ? nil : stamps.first
  }

  /// The stamps of the nodes that are connected to their cluster; without any such node, of those that are cut off.
  private func stamps(of ours: [Source], at now: ContinuousClock.Instant) -> [Stamp] {
    let mayFindBetter = now - began < Self.warningDelay && sources.contains { $0.head == nil && $0.failure == nil }
    let wanted: Readiness = mayFindBetter || ours.contains(where: isGood) ? .ready : .alone
    return ours.filter { $0.head?.state == wanted }.compactMap(\.stamp)
  }

  /// Whether all addresses have failed before any has answered, as with a mistyped one.
  private var hasFailedAtStart: Bool { !wasAnswered && !sources.isEmpty && sources.allSatisfy { $0.failure != nil } }

  /// The most serious current problem.
  private func warning(ours: [Source]) -> ValueWatch.Warning? {
    let foreign = sources.first { source in
      source.head.map { $0.cluster != cluster } ?? (source.failure?.isInOtherCluster == true)
    }
    if ours.isEmpty {
      guard wasAnswered || hasFailedAtStart else { return nil }
      let failures = sources.compactMap {
        $0.head == nil ? $0.failure : NodeError($0.node, .broken("it is in another cluster"))
      }
      return failures.contains { $0.refusal != nil } ? .refused(failures) : .noAnswer(failures)
    }
    let connected = ours.filter(isGood)
    if connected.isEmpty { return .cutOff }
    if let best = connected.compactMap(\.stamp).max(), areBehind(connected) { return .behind(best) }
    return foreign.map { .otherCluster(address: $0.node.name) }
  }

  private mutating func report(_ warning: ValueWatch.Warning?, at now: ContinuousClock.Instant) -> ValueWatch.Event? {
    guard let warning else {
      problem = nil
      return hasConnectedStamp && exchange(&hasWarned, with: false) ? .recovered : nil
    }
    if problem?.warning.isSameKind(with: warning) != true { problem = (warning, now, []) }
    guard let (_, since, said) = problem, !said.isSuperset(of: warning.causes),
      hasFailedAtStart || now - since >= Self.warningDelay
    else { return nil }
    problem?.said.formUnion(warning.causes)
    hasWarned = true
    return .warning(warning)
  }
}

extension ValueWatch.Warning {
  /// The causes in words, without the numbers in them, which may change while the cause stays.
  fileprivate var causes: [String] {
    switch self {
    case .noAnswer(let failures), .refused(let failures): [""] + failures.map { $0.description.filter { !$0.isNumber } }
    case .behind, .cutOff, .otherCluster: [""]
    }
  }

  fileprivate func isSameKind(with other: Self) -> Bool {
    switch (self, other) {
    case (.noAnswer, .noAnswer), (.refused, .refused), (.behind, .behind): true
    default: self == other
    }
  }
}
