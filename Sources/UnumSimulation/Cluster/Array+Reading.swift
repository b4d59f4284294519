// Passing `nodes[host]` to a function copies the node and retains each of its arrays, which took a tenth of a trial's
// time. The compiler leaves an element in place only if the caller may change it. `nodes.span[host]` copies too.

extension Array {
  /// Calls `body` with the element at this index, without copying it. It changes nothing.
  mutating func read<Result>(_ index: Int, _ body: (Element) -> Result) -> Result {
    func pass(_ element: inout Element) -> Result { body(element) }
    return pass(&self[index])
  }
}
