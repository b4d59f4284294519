import NIOHTTP1

/// A request's header fields, by lower-case name. Routes ask for a dozen that are usually absent, so a miss is cheap.
struct RequestFields: Sendable {
  let all: HTTPHeaders
  /// The values of Host, joined by commas. Every request is checked for it.
  private(set) var host: String?
  /// Two bit sets that rule out absent fields quickly: the lengths of the fields' names, and their first letters.
  private var lengths: UInt64 = 0
  private var initials: UInt64 = 0

  init(_ headers: HTTPHeaders) {
    all = headers
    for (name, value) in headers {
      if name.matches("host") { host = host.map { $0 + ", " + value } ?? value }
      lengths |= 1 &<< UInt64(name.utf8.count)
      initials |= Self.initial(of: name)
    }
  }

  @inline(__always) private static func initial(of name: String) -> UInt64 {
    1 &<< UInt64((name.utf8.first ?? 0) | 0x20)
  }

  /// The values of the fields with this name, without trailing whitespace (RFC 9110, section 5.5).
  @inline(__always) func values(_ name: String) -> [String] { mayHave(name) ? search(name) : [] }

  /// The values of the fields with this name, joined by commas (RFC 9110, section 5.3); nil if there is none.
  @inline(__always) subscript(name: String) -> String? { mayHave(name) ? joined(name) : nil }

  /// Whether the field may be present; false for nearly all absent ones. That takes only a few instructions.
  @inline(__always) func mayHave(_ name: String) -> Bool {
    lengths & 1 &<< UInt64(name.utf8.count) != 0 && initials & Self.initial(of: name) != 0
  }

  private func search(_ name: String) -> [String] { all.compactMap { $0.matches(name) ? Self.trimmed($1) : nil } }

  private func joined(_ name: String) -> String? {
    var joined: String?
    for (field, value) in all where field.matches(name) {
      joined = joined.map { $0 + ", " + Self.trimmed(value) } ?? Self.trimmed(value)
    }
    return joined
  }

  private static func trimmed(_ value: String) -> String {
    guard value.utf8.last ?? 0 <= UInt8(ascii: " ") else { return value }
    let blanks = value.utf8.reversed().prefix { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
    return blanks.isEmpty ? value : String(decoding: value.utf8.dropLast(blanks.count), as: UTF8.self)
  }
}

extension String {
  /// Compares case-insensitively with a word, which must be in lower case.
  func matches(_ word: String, asPrefix: Bool = false) -> Bool {
    guard utf8.count == word.utf8.count || asPrefix && utf8.count > word.utf8.count else { return false }
    let own = utf8.span
    let other = word.utf8.span
    for index in other.indices where own[index] | 0x20 != other[index] { return false }
    return true
  }
}
