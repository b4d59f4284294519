// The answer of `/status`: whether the value is everywhere, and whether a write would work now.

/// A cluster as one node has found it by asking all active members.
public struct ClusterStatus: Codable, Equatable, Sendable {
  private enum CodingKeys: String, CodingKey {
    case cluster, stamp, count, voters, proposer, alarms, warning, members
    case isHealthy = "healthy"
    case millisecondsLeft = "left_ms"
  }

  /// The cluster's name.
  public let cluster: String
  /// Whether the asked node can write, all hold the value, every voter can vote, and no member has an alarm.
  public let isHealthy: Bool
  /// The stamp that the node held when it was asked; nil if it did not know the value.
  public let stamp: Stamp?
  /// Who holds that stamp or a later one; nil without a stamp.
  public let count: ValueCount?
  /// The voters and their states, sorted by name; empty if the cluster has none.
  public let voters: [VoterStatus]
  /// The proposer's name; nil if there is none at the moment.
  public let proposer: String?
  /// Each alarm that any member has, once. Its `detail` is there if the asked node has the alarm, and is about that node.
  public let alarms: [Alarm]
  /// What else the asked node has to say, such as why it is not ready.
  public let warning: String?
  /// All members that the node lists, each with the names of its alarms.
  public let members: [Member]
  private let millisecondsLeft: UInt32?

  /// The time left on the stamp's timer; nil without a timer, and if a later write has come meanwhile.
  public var timeLeft: Duration? { millisecondsLeft.map { .milliseconds($0) } }

  /// - Parameters:
  ///   - own: the alarms of the asked node. Those of the others are in `members`.
  ///   - isReady: whether the asked node is connected and can write. A fault may be too young to be an alarm.
  package init(
    cluster: String, size: Int?, stamp: Stamp?, timeLeft: Duration?, members: [Member], own: [Alarm],
    voters: [VoterStatus], proposer: String?, warning: String?, isReady: Bool = true
  ) {
    var members = members
    for index in members.indices where members[index].isSelf { members[index].alarms = own.map(\.name) }
    var alarms = own
    for name in members.flatMap(\.alarms) where !alarms.contains(where: { $0.name == name }) {
      alarms.append(Alarm(name: name))
    }
    let count = ValueCount(of: members, size: size)
    self.cluster = cluster
    self.stamp = stamp
    self.count = stamp == nil ? nil : count
    self.voters = voters
    self.proposer = proposer
    self.alarms = alarms
    self.warning = warning
    self.members = members
    millisecondsLeft = timeLeft?.wholeMilliseconds
    isHealthy =
      isReady && stamp != nil && count.holding == count.all && alarms.isEmpty
      && voters.allSatisfy { $0.state == .voting }
  }

  /// The members that have this alarm.
  public func members(with alarm: Alarm) -> [Member] { members.filter { $0.alarms.contains(alarm.name) } }
}
