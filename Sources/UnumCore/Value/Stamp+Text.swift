// A stamp as clients write it: `7.5` in a URL, `"7.5"` as an ETag, and an object in JSON. Nodes and clients share
// these, so they are here.

extension Stamp {
  /// `<generation>.<value>`: `7.5` is the value 5 of generation 7.
  public var text: String { String(generation) + "." + String(value) }

  /// Reads `7.5`, or an ETag that names it; nil for anything else.
  ///
  /// Proxies that compress an answer change its ETag: nginx makes `W/"7.5"` of it, and Apache `"7.5-gzip"`.
  public init?(text: String) {
    let quote = UInt8(ascii: "\"")
    var text = Array(text.utf8)[...]
    if text.starts(with: "W/\"".utf8) { text = text.dropFirst(2) }
    if text.count > 2, text.first == quote, text.last == quote { text = text.dropFirst().dropLast() }
    if let dash = text.lastIndex(of: UInt8(ascii: "-")), let next = text[dash...].dropFirst().first,
      (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(next | 0x20)
    {
      text = text[..<dash]
    }
    guard let dot = text.firstIndex(of: UInt8(ascii: ".")),
      let generation = UInt64(String(decoding: text[..<dot], as: UTF8.self)),
      let value = Int64(String(decoding: text[(dot + 1)...], as: UTF8.self))
    else { return nil }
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

  /// Writes `{"generation":7,"text":"5","value":5}`. The text is for readers whose numbers are doubles, as in a
  /// browser.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(generation, forKey: .generation)
    try fields.encode(value, forKey: .value)
    try fields.encode(String(value), forKey: .text)
  }
}
