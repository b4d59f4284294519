// The body of a request, of which only a write needs the first bytes.

import NIOCore

/// The beginning of a request's body. A value has twenty characters at most, so there is no use for more.
struct RequestBody {
  private var bytes: [UInt8] = []

  /// Room for a value, some whitespace, and enough of anything else to quote it in an answer.
  private static let longest = ForeignText.shown + 1

  mutating func take(_ more: ByteBuffer) {
    bytes += more.readableBytesView.prefix(RequestBody.longest - bytes.count)
  }

  /// The body without the surrounding whitespace that files and shells add. Nil if it is too long to be a value: the
  /// part that we kept might look like one.
  var text: String? {
    guard bytes.count < RequestBody.longest else { return nil }
    let isBlank = { (byte: UInt8) in " \t\r\n".utf8.contains(byte) }
    let text = bytes.drop(while: isBlank)
    return String(decoding: text.prefix(text.reversed().drop(while: isBlank).count), as: UTF8.self)
  }
}
