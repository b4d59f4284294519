// The second half of the fast path (see `FastPathRequest`): a connection remembers the fields of a request that the
// decoder has judged, and recognises the next request with the same fields by its bytes.

import NIOCore

/// The fields of a connection's last fast-path request that the decoder has judged.
struct KnownFields {
  private var bytes = ByteBuffer()
  /// What a client with these fields may do.
  private var rights = AccessRights()

  /// Longer fields are not kept, so all connections together keep half a megabyte at most.
  private static let longest = 512

  /// Removes a fast-path request from the front of the input, if there is one with these fields. The input must begin
  /// where a request begins.
  func take(from input: inout ByteBuffer) -> FastPathRequest? {
    let length = bytes.readableBytes
    guard length > 0, let (request, lineLength) = FastPathRequest.line(input.readableBytesUInt8Span),
      input.readableBytes >= lineLength + length, isKnown(input, at: lineLength),
      request.command.needed.map({ rights.contains($0) }) ?? true
    else { return nil }
    input.moveReaderIndex(forwardBy: lineLength + length)
    return request
  }

  /// Keeps the fields of a head that was a complete request, if the fast path knows it and the decoder agreed: a plain
  /// request for text, on a connection that stays open.
  mutating func remember(_ head: ByteBuffer, _ parsed: ParsedRequest) {
    guard let (request, lineLength) = FastPathRequest.line(head.readableBytesUInt8Span),
      parsed == ParsedRequest(request, parsed.rights),
      let fields = head.getSlice(at: head.readerIndex + lineLength, length: head.readableBytes - lineLength),
      fields.readableBytes <= KnownFields.longest
    else { return }
    // Copy them, because the head is a piece of a read buffer, which would be kept as a whole.
    bytes.clear()
    rights = parsed.rights
    bytes.writeImmutableBuffer(fields)
  }

  /// Whether the input, which must be long enough, has these fields at this offset. They may hold a token, and behind a
  /// proxy clients share a connection, so the time taken must not show where they differ.
  private func isKnown(_ input: ByteBuffer, at offset: Int) -> Bool {
    unsafe bytes.withUnsafeReadableBytes { known in
      unsafe input.withUnsafeReadableBytes { raw in
        guard let ours = known.baseAddress, let theirs = raw.baseAddress else { return false }
        return unsafe Memory.isEqualSecret(ours, theirs + offset, count: known.count)
      }
    }
  }
}
