import NIOCore

/// A piece of a response's stream. Any number of connections can send it without a copy.
final class StreamPiece: Sendable {
  let text: String
  private let chunk: ByteBuffer

  /// Makes a piece; nil without text, because an empty chunk would end the stream (RFC 9112, section 7.1).
  init?(_ text: String) {
    guard !text.isEmpty else { return nil }
    self.text = text
    let hexadecimalSize = String(text.utf8.count, radix: 16)
    chunk = ByteBuffer(string: "\(hexadecimalSize)\r\n\(text)\r\n")
  }

  /// The piece as it goes onto a connection.
  func bytes(isChunked: Bool) -> ByteBuffer {
    if isChunked { return chunk }
    // Slice the text out of the chunk, which avoids a copy.
    let sizeLineAndText = chunk.readableBytesView.dropLast("\r\n".utf8.count)
    return ByteBuffer(sizeLineAndText.suffix(text.utf8.count))
  }
}
