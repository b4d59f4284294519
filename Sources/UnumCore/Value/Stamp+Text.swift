// A stamp as clients write it: `7.5` in a URL, `"7.5"` as an ETag, and an object in JSON. Nodes and clients share
// these, so they are here.

extension Stamp {
  /// `<generation>.<value>`: `7.5` is the value 5 of generation 7.
  public var text: String { String(generation) + "." + String(value) }

  /// Reads `7.5`, or an ETag that names it; nil for anything else.
  ///
  /// Proxies that compress an answer change its ETag: nginx makes `W/"7.5"` of it, and Apache `"7.5-gzip"`.
  public init?(text: String) {
    var text = text[...]
    if text.hasPrefix("W/\"") { text = text.dropFirst(2) }
    if text.count > 2, text.hasPrefix("\""), text.hasSuffix("\"") { text = text.dropFirst().dropLast() }
    if let dash = text.lastIndex(of: "-"), text[dash...].dropFirst().first?.isLetter == true { text = text[..<dash] }
    let parts = text.split(separator: ".", omittingEmptySubsequences: false)
    guard parts.count == 2, let generation = UInt64(parts[0]), let value = Int64(parts[1]) else { return nil }
    self.init(generation: generation, value: value)
  }
}

extension Stamp: Codable {
  private enum CodingKeys: CodingKey { case generation, value, text }

  /// Reads `generation` and `value`.
  public init(from decoder: any Swift.Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    self.init(
      generation: try fields.decode(UInt64.self, forKey: .generation),
      value: try fields.decode(Int64.self, forKey: .value))
  }

  /// Writes `{"generation":7,"text":"5","value":5}`. The text is for readers whose numbers are doubles, as in a browser.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(generation, forKey: .generation)
    try fields.encode(value, forKey: .value)
    try fields.encode(String(value), forKey: .text)
  }
}
