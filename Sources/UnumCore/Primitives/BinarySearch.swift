// Binary search over indices and not elements, because copying a member out of a list costs more than the search.

package enum BinarySearch {
  /// The first index that satisfies the condition, given that all later ones do too; the count if none does.
  @inline(__always)
  package static func first(below count: Int, where isSatisfied: (Int) -> Bool) -> Int {
    var low = 0
    var high = count
    while low < high {
      let middle = (low + high) / 2
      if isSatisfied(middle) {
        high = middle
      } else {
        low = middle + 1
      }
    }
    return low
  }
}
