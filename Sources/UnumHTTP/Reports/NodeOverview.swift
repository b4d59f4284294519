import Unum

/// What `/members` and the page show: a node's status, with what only its configuration and its server know.
struct NodeOverview {
  private(set) var status: StatusSnapshot
  let cluster: String
  let size: Int?
  let warning: String?
  /// False while the node has only its initial value, and waits for the cluster's.
  let knowsValue: Bool

  init(_ status: StatusSnapshot, cluster: String, size: Int? = nil, warning: String? = nil, knowsValue: Bool = true) {
    self.status = status
    self.cluster = cluster
    self.size = size
    self.warning = warning
    self.knowsValue = knowsValue
    guard !knowsValue else { return }
    for index in status.members.indices { self.status.members[index].stamp = nil }
  }

  var stamp: Stamp? { knowsValue ? status.stamp : nil }
}
