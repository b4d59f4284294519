import UnumText

/// The path and the query of a request (RFC 9112, section 3.2).
struct RequestTarget: Sendable {
  /// The segments of the path as they were sent, without empty ones.
  private(set) var segments: [String] = []
  /// The parameters of the query, decoded.
  private(set) var parameters: [(name: String, value: String)] = []

  init(_ text: consuming String) {
    text.withUTF8 { bytes in unsafe parse(bytes) }
  }

  private mutating func parse<Bytes: RandomAccessCollection<UInt8>>(_ bytes: Bytes) where Bytes.Index == Int {
    let pathEnd = bytes.firstIndex(of: UInt8(ascii: "?")) ?? bytes.endIndex
    segments.reserveCapacity(2)
    bytes[..<pathEnd].forEachPart(between: "/") { segments.append(String(decoding: $0, as: UTF8.self)) }
    let query = bytes[pathEnd...].dropFirst()
    query.forEachPart(between: "&") { parameter in
      let name = parameter.prefix { $0 != UInt8(ascii: "=") }
      // Ignore parameters such as `_=1712345`, which scripts add only to get around caches.
      guard name.first != UInt8(ascii: "_") else { return }
      let value = parameter.dropFirst(name.count + 1)
      parameters.append((Self.decoded(form: name), Self.decoded(form: value)))
    }
  }

  /// Decodes a parameter's name or value. Forms, and most client libraries, write a space as a plus.
  private static func decoded(form bytes: some Collection<UInt8>) -> String {
    let text = String(decoding: bytes, as: UTF8.self)
    guard bytes.contains(UInt8(ascii: "+")) else { return text.percentDecoded }
    return text.replacing("+", with: " ").percentDecoded
  }
}

extension Collection<UInt8> where Index == Int {
  /// Visits each part that `split` would return, without allocating an array.
  fileprivate func forEachPart(between separator: Unicode.Scalar, _ take: (SubSequence) -> Void) {
    var start = startIndex
    while start < endIndex {
      let end = self[start...].firstIndex(of: UInt8(ascii: separator)) ?? endIndex
      if start < end { take(self[start..<end]) }
      start = end + 1
    }
  }
}
