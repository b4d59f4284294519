// Finds where one request's head ends, and whether it is too long.
//
// NIO's decoder consumes every byte that it gets. It cannot say where in them a request began or how long its line was,
// and it cannot stop at the end of a request. So each head is measured here first, and handed over alone. The scanner
// decides nothing else: the decoder says what a head means, and if the two disagree about its end, the request is
// refused. Rejected: limits on what was decoded, which see neither padding nor a head that has not ended yet.

/// Finds the end of one head in bytes that arrive piece by piece. Call `scan` again with the same bytes once there are
/// more.
struct HeadScanner {
  enum Finding: Equatable {
    /// The head has not ended.
    case incomplete
    /// It ends after this many bytes, including the empty line and leading empty lines.
    case complete(length: Int)
    /// The request line is longer than allowed.
    case lineTooLong
    /// The fields are longer than allowed.
    case fieldsTooLong
    /// No request begins like this.
    case malformed
  }

  private let lineLimit: Int
  private let fieldsLimit: Int
  /// How many bytes have been scanned without an end.
  private(set) var scanned = 0
  /// Where the current line begins.
  private var lineStart = 0
  /// Where the fields begin; nil within the request line.
  private var fieldsStart: Int?
  /// The positions of tabs after field values. They mean no more than spaces (RFC 9110, section 5.5), but the decoder
  /// treats them as part of the value.
  private(set) var tabs: [Int] = []

  init(limits: HTTPLimits) {
    lineLimit = limits.requestLine
    fieldsLimit = limits.fields
  }

  /// Forgets this head, to be ready for the next one.
  mutating func reset() {
    scanned = 0
    lineStart = 0
    fieldsStart = nil
    tabs = []
  }

  /// Scans the bytes from the start of the request, and skips those that it scanned before.
  mutating func scan(_ bytes: Span<UInt8>) -> Finding {
    while scanned < bytes.count {
      let byte = bytes[scanned]
      if fieldsStart == nil, scanned == lineStart, !HeadScanner.canBegin(byte) { return .malformed }
      scanned += 1
      guard byte == UInt8(ascii: "\n") else { continue }
      if let finding = endLine(bytes) { return finding }
    }
    return overLimit ?? .incomplete
  }

  /// Handles the end of a line, just after its line feed.
  private mutating func endLine(_ bytes: Span<UInt8>) -> Finding? {
    let length = scanned - 1 - lineStart
    let isEmpty = length == 0 || length == 1 && bytes[lineStart] == UInt8(ascii: "\r")
    if fieldsStart != nil, !isEmpty { noteTabs(bytes) }
    lineStart = scanned
    if let overLimit { return overLimit }
    if isEmpty, fieldsStart != nil { return .complete(length: scanned) }
    // Empty lines before a request must be ignored (RFC 9112, section 2.2); they count as part of its line.
    if !isEmpty, fieldsStart == nil { fieldsStart = scanned }
    return nil
  }

  /// Notes the tabs in the trailing whitespace of a field's line.
  private mutating func noteTabs(_ bytes: Span<UInt8>) {
    var index = scanned - 2
    if bytes[index] == UInt8(ascii: "\r") { index -= 1 }
    while index > lineStart, bytes[index] == UInt8(ascii: " ") || bytes[index] == UInt8(ascii: "\t") {
      if bytes[index] == UInt8(ascii: "\t") { tabs.append(index) }
      index -= 1
    }
  }

  private var overLimit: Finding? {
    if let fieldsStart {
      if fieldsStart > lineLimit { return .lineTooLong }
      return scanned - fieldsStart > fieldsLimit ? .fieldsTooLong : nil
    }
    return scanned > lineLimit ? .lineTooLong : nil
  }

  /// Whether the request line of this head names HTTP as its protocol.
  static func isHTTP(_ head: Span<UInt8>) -> Bool {
    var start = 0
    while start < head.count, head[start] < UInt8(ascii: "A") { start += 1 }
    var end = start
    while end < head.count, head[end] != UInt8(ascii: "\r"), head[end] != UInt8(ascii: "\n") { end += 1 }
    // "HTTP/1.1"
    guard end - start >= 8 else { return false }
    return head[end - 8] == UInt8(ascii: "H") && head[end - 7] == UInt8(ascii: "T")
  }

  /// Whether a request can begin with this byte: methods are upper-case, and line ends may precede them. Without this
  /// check the server would wait in vain for the rest of other input, such as a TLS handshake.
  private static func canBegin(_ byte: UInt8) -> Bool {
    switch byte {
    case UInt8(ascii: "A")...UInt8(ascii: "Z"), UInt8(ascii: "\r"), UInt8(ascii: "\n"): true
    default: false
    }
  }
}
