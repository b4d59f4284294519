import Unum

/// What `/status`, `/members` and the page show: a node's status, with what only its configuration and its server know.
struct NodeOverview {
  private(set) var status: StatusSnapshot
  let cluster: String
  let size: Int?
  /// What is wrong with the node without being an alarm.
  let warning: String?
  /// The node's own alarms.
  let alarms: [Alarm]
  /// False while the node has only its initial value, and waits for the cluster's.
  let knowsValue: Bool

  init(
    _ status: StatusSnapshot, cluster: String, size: Int? = nil, warning: String? = nil, alarms: [Alarm] = [],
    knowsValue: Bool = true
  ) {
    self.status = status
    self.cluster = cluster
    self.size = size
    self.warning = warning
    self.alarms = alarms
    self.knowsValue = knowsValue
    guard !knowsValue else { return }
    for index in status.members.indices { self.status.members[index].stamp = nil }
  }

  var stamp: Stamp? { knowsValue ? status.stamp : nil }
  var count: ValueCount? { knowsValue ? ValueCount(of: status.members, size: size) : nil }
  /// The warning and the alarms, as sentences without full stops.
  var troubles: [String] { [warning].compactMap(\.self) + alarms.map(\.headline) }

  /// The answer of `/status`, given that the members have just been asked.
  var clusterStatus: ClusterStatus {
    var members = status.members
    for index in members.indices { members[index].stamp = members[index].presentStamp }
    return ClusterStatus(
      cluster: cluster, size: size, stamp: stamp, timeLeft: status.timeLeft, members: members, own: alarms,
      voters: status.consensus?.voters ?? [], proposer: status.consensus?.proposer, warning: warning,
      isReady: status.readiness ?? .alone != .alone && status.consensus?.problem == nil)
  }
}
