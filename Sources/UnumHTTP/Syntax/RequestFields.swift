import NIOHTTP1

/// A request's header fields, by lower-case name. Routes ask for a dozen that are usually absent, so the lookup is
/// optimised for a miss.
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
      if name.matches("host") { host = Self.appending(value, to: host) }
      lengths |= Self.lengthBit(of: name)
      initials |= Self.initialBit(of: name)
    }
  }

  /// The name's bit in `lengths`. The masking shift takes the length modulo 64.
  @inline(__always) private static func lengthBit(of name: String) -> UInt64 { 1 &<< UInt64(name.utf8.count) }

  /// The name's bit in `initials`.
  @inline(__always) private static func initialBit(of name: String) -> UInt64 {
    let initial = name.utf8.first ?? 0
    return 1 &<< UInt64(initial.caseFolded)
  }

  /// The values of the fields with this name, without trailing whitespace (RFC 9110, section 5.5).
  @inline(__always) func values(_ name: String) -> [String] { mayHave(name) ? search(name) : [] }

  /// The values of the fields with this name, joined by commas (RFC 9110, section 5.3); nil if there is none.
  @inline(__always) subscript(name: String) -> String? { mayHave(name) ? joined(name) : nil }

  /// Whether the field may be present; false for nearly all absent ones. That takes only a few instructions.
  @inline(__always) func mayHave(_ name: String) -> Bool {
    guard lengths & Self.lengthBit(of: name) != 0 else { return false }
    return initials & Self.initialBit(of: name) != 0
  }

  private func search(_ name: String) -> [String] {
    var values: [String] = []
    for (field, value) in all where field.matches(name) { values.append(Self.trimmed(value)) }
    return values
  }

  private func joined(_ name: String) -> String? {
    var joined: String?
    for (field, value) in all where field.matches(name) {
      joined = Self.appending(Self.trimmed(value), to: joined)
    }
    return joined
  }

  /// Appends a value to a comma-separated list.
  @inline(__always) private static func appending(_ value: String, to list: String?) -> String {
    guard let list else { return value }
    return list + ", " + value
  }

  private static func trimmed(_ value: String) -> String {
    guard let lastByte = value.utf8.last, lastByte.isSpaceOrTab else { return value }
    let trailingBlanks = value.utf8.reversed().prefix { $0.isSpaceOrTab }
    return String(decoding: value.utf8.dropLast(trailingBlanks.count), as: UTF8.self)
  }
}

extension String {
  /// Compares case-insensitively with a word, which must be in lower case.
  func matches(_ word: String, asPrefix: Bool = false) -> Bool {
    if asPrefix {
      guard utf8.count >= word.utf8.count else { return false }
    } else {
      guard utf8.count == word.utf8.count else { return false }
    }
    let bytes = utf8.span
    let wordBytes = word.utf8.span
    for index in wordBytes.indices where bytes[index].caseFolded != wordBytes[index] { return false }
    return true
  }
}
