// What a watch makes of the streams of all nodes. It is a value without a clock, so tests need not wait.

import UnumCore

/// Takes what each node says, and decides what to report.
struct WatchView {
  /// What one address says now.
  private struct Source {
    let node: Endpoint
    /// Nil unless a stream is open.
    var head: Head?
    var stamp: Stamp?
    /// Why the last stream ended.
    var failure: NodeFailure?
    var event = NodeEvent()
    var hasBecomeReady = false
  }

  /// Trouble that is over sooner is not worth a warning: a node restarts, or a write is still on its way.
  static let warningTime: Duration = .seconds(2)
  /// Long enough for a restarted node to hear of the value from any member that it can reach.
  static let resetTime: Duration = .seconds(5)
  /// How long the choice of a cluster waits for earlier addresses, so that it does not depend on who is quicker.
  static let choosingTime: Duration = .seconds(1)

  private var sources: [Source]
  private var cluster: String?
  /// The last stamp that was reported, or else the session's.
  private var last: Stamp?
  private var hasReported = false
  private var wasAnswered = false
  private var trouble: (warning: ValueWatch.Warning, since: ContinuousClock.Instant, isReported: Bool)?
  private let followsReset: Bool
  private let began: ContinuousClock.Instant

  init(of nodes: [Endpoint], cluster: String?, floor: Stamp?, followsReset: Bool, at now: ContinuousClock.Instant) {
    sources = nodes.map { Source(node: $0) }
    (self.cluster, last, self.followsReset, began) = (cluster, floor, followsReset, now)
  }

  var session: ClusterSession? { cluster.flatMap { name in last.map { ClusterSession(stamp: $0, cluster: name) } } }

  /// Takes a part of a node's stream, and throws if the stream should end.
  mutating func take(_ part: Exchange.Part, from place: Int) throws(NodeFailure) {
    switch part {
    case .head(let head):
      sources[place] = Source(node: sources[place].node, head: head)
      wasAnswered = true
    case .line(let line):
      guard let event = sources[place].event.add(line) else { return }
      if let stamp = event.stamp { sources[place].stamp = stamp }
      guard event.name == "state", let state = [String: NodeState](json: event.data)?["state"] else { return }
      // The stamp that we have is from before it was ready, and a better one may follow or not. A new stream tells.
      if sources[place].head?.state == .unready, state != .unready {
        sources[place].hasBecomeReady = true
        throw NodeFailure(sources[place].node, .unready)
      }
      sources[place].head?.state = state
    }
  }

  /// Notes that a stream has ended, and returns whether to open the next one at once.
  mutating func end(_ place: Int, with failure: NodeFailure?) -> Bool {
    let old = sources[place]
    sources[place] = Source(node: old.node, failure: failure ?? NodeFailure(old.node, .broken("it ended the stream")))
    return old.hasBecomeReady
  }

  mutating func nextEvent(at now: ContinuousClock.Instant) throws(ClientError) -> ValueWatch.Event? {
    try giveUpIfHopeless()
    if cluster == nil {
      let first = sources.first { $0.head != nil || ($0.failure == nil && now - began < Self.choosingTime) }
      cluster = first?.head?.cluster
    }
    let ours = sources.filter { $0.head != nil && $0.head?.cluster == cluster }
    let stamps = ours.filter { $0.head?.state != .unready }.compactMap(\.stamp)
    let best = stamps.max()
    if best?.generation == 0, last?.generation ?? 0 == 0 {
      if let first = initialStamp(among: stamps, at: now) {
        (last, hasReported) = (first, true)
        return .value(first)
      }
      return report(warning(ours: ours, best: nil), at: now)
    }
    if let best, last.map({ hasReported ? best > $0 : best >= $0 }) ?? true {
      (last, hasReported) = (best, true)
      return .value(best)
    }
    return report(warning(ours: ours, best: best), at: now)
  }

  /// What to report while nobody has written; nil if there is nothing new. Each node has its own initial value, and the
  /// greatest may be that of one that lacks the option. So the first address decides, for as long as any node agrees.
  private func initialStamp(among stamps: [Stamp], at now: ContinuousClock.Instant) -> Stamp? {
    if hasReported, let last, stamps.contains(last) { return nil }
    let isChoosing = sources.first { $0.stamp != nil || $0.failure == nil }?.stamp == nil
    return isChoosing && now - began < Self.choosingTime ? nil : stamps.first
  }

  /// At the start, somebody may have mistyped an address. Later the nodes will come back, but a token will not.
  private func giveUpIfHopeless() throws(ClientError) {
    let failures = sources.compactMap(\.failure)
    guard failures.count == sources.count else { return }
    guard !wasAnswered || failures.allSatisfy({ [401, 403].contains($0.refusal?.status) }) else { return }
    throw failures.compactMap(\.refusal).first { $0.status < 500 }.map { .refused($0) } ?? .unavailable(failures)
  }

  /// The worst that is wrong now.
  private func warning(ours: [Source], best: Stamp?) -> ValueWatch.Warning? {
    let stranger = sources.first { source in
      source.head.map { $0.cluster != cluster } ?? (source.failure?.refusal?.reason == "other_cluster")
    }
    if ours.isEmpty {
      guard wasAnswered else { return nil }
      return .noAnswer(
        sources.compactMap { $0.head == nil ? $0.failure : NodeFailure($0.node, .broken("it is in another cluster")) })
    }
    if let best, let last, best < last { return .behind(best) }
    if !ours.contains(where: { $0.head?.state == .ready }) { return .cutOff }
    return stranger.map { .otherCluster(address: $0.node.name) }
  }

  private mutating func report(_ warning: ValueWatch.Warning?, at now: ContinuousClock.Instant) -> ValueWatch.Event? {
    guard let warning, let (earlier, since, isReported) = trouble, warning.isOfOneKind(with: earlier) else {
      trouble = warning.map { ($0, now, false) }
      return nil
    }
    if !isReported, now - since >= Self.warningTime {
      trouble?.isReported = true
      return .warning(warning)
    }
    guard followsReset, case .behind(let stamp) = warning, now - since >= Self.resetTime else { return nil }
    (last, hasReported, trouble) = (stamp, true, nil)
    return .reset(stamp)
  }
}

extension ValueWatch.Warning {
  fileprivate func isOfOneKind(with other: Self) -> Bool {
    switch (self, other) {
    case (.noAnswer, .noAnswer), (.behind, .behind): true
    default: self == other
    }
  }
}
