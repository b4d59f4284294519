// The entries of many nodes' histories, for a merge. Full histories of 150 nodes have 75,000 entries, so a merge must
// not search all of them for each one.

import UnumCore

struct HistoryIndex {
  private let byStamp: [Stamp: [HistoryEntry]]
  private let byNode: [String: [HistoryEntry]]
  private let sortedStamps: [Stamp]

  init(_ entries: [HistoryEntry]) {
    byStamp = Dictionary(grouping: entries, by: \.stamp)
    byNode = Dictionary(grouping: entries, by: \.node)
    sortedStamps = byStamp.keys.sorted()
  }

  func entries(with stamp: Stamp) -> [HistoryEntry] { byStamp[stamp, default: []] }

  func entries(of node: String) -> [HistoryEntry] { byNode[node, default: []] }

  /// The stamps with which entries begin, in order. There are none if `last` is below `first`.
  func stamps(from first: Stamp, through last: Stamp) -> ArraySlice<Stamp> {
    let start: Int = BinarySearch.first(below: sortedStamps.count) { sortedStamps[$0] >= first }
    let end: Int = BinarySearch.first(below: sortedStamps.count) { sortedStamps[$0] > last }
    return sortedStamps[start..<max(start, end)]
  }
}
