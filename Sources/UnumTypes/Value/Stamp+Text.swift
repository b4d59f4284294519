// A stamp as clients write it: `7.5` in a URL, `"7.5"` as an ETag, and an object in JSON.

extension Stamp {
  /// The stamp as `<generation>.<value>`: `7.5` is the value 5 of generation 7. A timer adds `.<milliseconds>.<then>`:
  /// `7.5.60000.0` means "5 for a minute, then 0".
  public var text: String {
    // Each write's response has this text. Appending in place spares it two allocations.
    var text: String = String(generation)
    text += "."
    text += String(value)
    if let timer { text += ".\(timer.milliseconds).\(timer.then)" }
    return text
  }

  /// Parses a stamp in the form of ``text``, or an ETag that contains one; nil for anything else.
  ///
  /// Proxies that compress a response change its ETag: nginx makes `W/"7.5"` of it, and Apache `"7.5-gzip"`.
  public init?(text: String) {
    let bytes = Stamp.strippingETagSyntax(from: text)
    let parts = bytes.split(separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
    let part = { (index: Int) in String(decoding: parts[index], as: UTF8.self) }
    let hasTimer = parts.count == 4
    guard parts.count == 2 || hasTimer else { return nil }
    guard let generation = UInt64(part(0)), let value = Int64(part(1)) else { return nil }
    self.init(generation: generation, value: value)
    guard hasTimer else { return }
    guard let milliseconds = UInt32(part(2)), let then = Int64(part(3)),
      let timer = Timer(duration: .milliseconds(milliseconds), then: then)
    else { return nil }
    self.timer = timer
  }

  /// Removes an ETag's `W/`, its quotes, and a suffix such as `-gzip`, where the text has them.
  private static func strippingETagSyntax(from text: String) -> ArraySlice<UInt8> {
    var bytes = Array(text.utf8)[...]
    if bytes.starts(with: "W/\"".utf8) { bytes = bytes.dropFirst(2) }

    let quote = UInt8(ascii: "\"")
    let isQuoted = bytes.count > 2 && bytes.first == quote && bytes.last == quote
    if isQuoted { bytes = bytes.dropFirst().dropLast() }

    // A dash before a letter starts a suffix. Before a digit it is a minus sign.
    guard let dash = bytes.lastIndex(of: UInt8(ascii: "-")), dash + 1 < bytes.endIndex else { return bytes }
    switch Unicode.Scalar(bytes[dash + 1]) {
    case "a"..."z", "A"..."Z": return bytes[..<dash]
    default: return bytes
    }
  }
}

extension Stamp: CustomStringConvertible {
  /// The stamp for people: `5 of generation 7 (for 30m, then 0)`. Programs should use ``text``.
  public var description: String { "\(value) of generation \(generation)\(timerDescription)" }

  /// The value for people, with its timer if it has one.
  package var valueDescription: String { String(value) + timerDescription }

  /// What follows a value in a text: ` (for 30m, then 0)`, or nothing without a timer.
  package var timerDescription: String {
    guard let timer else { return "" }
    return " (for \(timer.duration.inLargestUnit), then \(timer.then))"
  }
}

extension Stamp: Codable {
  private enum CodingKeys: CodingKey { case generation, value, text, timer }

  /// Decodes the fields `generation` and `value`, and the optional `timer`.
  public init(from decoder: any Swift.Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    self.init(
      generation: try fields.decode(UInt64.self, forKey: .generation),
      value: try fields.decode(Int64.self, forKey: .value),
      timer: try fields.decodeIfPresent(Timer.self, forKey: .timer))
  }

  /// Encodes the stamp as `{"generation":7,"text":"5","value":5}`, with `timer` if there is one. `text` repeats the
  /// value for JSON parsers that round integers above 2^53, as JavaScript's does.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(generation, forKey: .generation)
    try fields.encode(value, forKey: .value)
    try fields.encode(String(value), forKey: .text)
    try fields.encodeIfPresent(timer, forKey: .timer)
  }
}
