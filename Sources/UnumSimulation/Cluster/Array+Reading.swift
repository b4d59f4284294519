// Reads an array's element in place. Passing `nodes[host]` or `nodes.span[host]` to a function copies the node, which
// costs a tenth of a trial's time. The compiler avoids the copy only if the element is passed `inout`, which is why
// `read` is `mutating`.

extension Array {
  /// Calls `body` with the element at this index, without copying it. It changes nothing.
  mutating func read<Result>(_ index: Int, _ body: (Element) -> Result) -> Result {
    func pass(_ element: inout Element) -> Result { body(element) }
    return pass(&self[index])
  }
}
