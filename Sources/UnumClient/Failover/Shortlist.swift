// The few nodes that can affect the next step of a call, among all that it may try.
//
// A call takes a step or two for each node. If each step looked at all nodes, a thousand addresses would take seconds.

struct Shortlist {
  /// The searches for a node to add. A node that a search has passed over must stay unsuitable for it.
  enum Search { case untried, secondAnswer }

  /// All nodes, in the order in which to try them.
  private(set) var all: [Endpoint] = []
  /// The listed nodes, in the same order.
  private(set) var nodes: [Endpoint] = []
  private var positions: [Endpoint.ID: Int] = [:]
  /// The position at which each search goes on.
  private var cursors: [Search: Int] = [:]

  /// Replaces all nodes, without duplicates. Those that were listed stay so, and the searches start over.
  mutating func replaceAll(with newNodes: [Endpoint]) {
    let listed = exchange(&nodes, with: [])
    all.removeAll(keepingCapacity: true)
    positions.removeAll(keepingCapacity: true)
    cursors = [:]
    for node in newNodes where positions[node.id] == nil {
      positions[node.id] = all.count
      all.append(node)
    }
    for node in listed { add(node) }
  }

  mutating func add(_ node: Endpoint) {
    guard let position = positions[node.id] else { return }
    let index = nodes.firstIndex { positions[$0.id, default: 0] >= position } ?? nodes.endIndex
    let isListed = index < nodes.endIndex && nodes[index].id == node.id
    if !isListed { nodes.insert(all[position], at: index) }
  }

  /// Adds the first suitable node, if there is one.
  mutating func addFirst(for search: Search, where isSuitable: (Endpoint) -> Bool) {
    let position = all[cursors[search, default: 0]...].firstIndex(where: isSuitable)
    cursors[search] = position ?? all.endIndex
    if let position { add(all[position]) }
  }

  mutating func remove(where isSettled: (Endpoint) -> Bool) { nodes.removeAll(where: isSettled) }
}
