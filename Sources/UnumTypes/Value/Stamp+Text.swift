// A stamp as clients write it: `7.5` in a URL, `"7.5"` as an ETag, and an object in JSON.

extension Stamp {
  /// The stamp as `<generation>.<value>`: `7.5` is the value 5 of generation 7. A timer adds `.<milliseconds>.<then>`:
  /// `7.5.60000.0` holds for a minute, and 0 follows.
  public var text: String {
    let untimed = String(generation) + "." + String(value)
    return timer.map { "\(untimed).\($0.milliseconds).\($0.then)" } ?? untimed
  }

  /// Parses a stamp in the form of ``text``, or an ETag that contains one; nil for anything else.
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
    let parts = text.split(separator: UInt8(ascii: "."), maxSplits: 3, omittingEmptySubsequences: false)
    let part = { (index: Int) in String(decoding: parts[index], as: UTF8.self) }
    guard parts.count == 2 || parts.count == 4, let generation = UInt64(part(0)), let value = Int64(part(1)) else {
      return nil
    }
    self.init(generation: generation, value: value)
    guard parts.count == 4 else { return }
    guard let milliseconds = UInt32(part(2)), let then = Int64(part(3)),
      let timer = Timer(duration: .milliseconds(milliseconds), then: then)
    else { return nil }
    self.timer = timer
  }
}

extension Stamp: CustomStringConvertible {
  /// The stamp for people: `5 of generation 7 (for 30m, then 0)`. Programs should use ``text``.
  public var description: String { inWords }

  package var inWords: String { "\(value) of generation \(generation)\(timerInWords)" }

  /// The value for people, with its timer if it has one.
  package var valueInWords: String { String(value) + timerInWords }

  /// What follows a value in a text: ` (for 30m, then 0)`, or nothing without a timer.
  package var timerInWords: String { timer.map { " (for \($0.duration.inLargestUnit), then \($0.then))" } ?? "" }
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

  /// Encodes the stamp as `{"generation":7,"text":"5","value":5}`, with `timer` if there is one. The string is for JSON
  /// parsers that round integers above 2^53, as JavaScript's does.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(generation, forKey: .generation)
    try fields.encode(value, forKey: .value)
    try fields.encode(String(value), forKey: .text)
    try fields.encodeIfPresent(timer, forKey: .timer)
  }
}
