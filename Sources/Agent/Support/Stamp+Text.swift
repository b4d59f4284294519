// A stamp as clients write it: `<generation>.<value>`. An ETag is the same in quotes, so a client can hand back what it
// got.

package import Gossip

extension Stamp {
  /// Reads `7.5`, or `"7.5"` and `W/"7.5"` as in an ETag; nil for anything else.
  package init?(text: String) {
    var text = text[...]
    if text.hasPrefix("W/\"") { text = text.dropFirst(2) }
    if text.count > 2, text.hasPrefix("\""), text.hasSuffix("\"") { text = text.dropFirst().dropLast() }
    let parts = text.split(separator: ".", omittingEmptySubsequences: false)
    guard parts.count == 2, let generation = UInt64(parts[0]), let value = Int64(parts[1]) else { return nil }
    self.init(generation: generation, value: value)
  }

  /// `7.5` for the value 5 of generation 7.
  package var text: String { String(generation) + "." + String(value) }
}
