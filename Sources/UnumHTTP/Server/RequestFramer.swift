// Cuts a connection's bytes into pieces for NIO's decoder, so that the decoder never gets beyond one request.
//
// The decoder takes all that it is given, and a decoded request needs 25 times the memory of its bytes. It also does not
// report a partial head, skips padding without a limit, and reads `RTSP/1.0` as `HTTP/1.0`. The framer parses nothing:
// a head and a chunked body both end with an empty line, and the length of any other body comes from the decoder.

import NIOCore
import Unum

/// What a connection needs to know of a request's head.
struct RequestSummary {
  var isHead = false
  var isWrite = false
  var isHTTP10 = false
  /// Whether the client wants the connection to end with the response.
  var isLast = false
  /// Whether the client waits for `100 Continue` before it sends the body.
  var awaitsContinue = false
  /// The bytes of the body that are still to come; 0 for a chunked body.
  var bodyLength = 0
  /// The most bytes that the route takes as a body.
  var bodyLimit = HTTPLimits.body
}

/// One request on its way into the decoder.
struct RequestFramer {
  /// The request's head, once the decoder has read it.
  var summary: RequestSummary?
  /// The bytes that the decoder has got of this request, and of the present line.
  private var size = 0
  private var lineLength = 0
  /// The first five and the latest ten bytes of the request line. A buffer would make each state costly to copy.
  private var beginning: UInt64 = 0
  private var ending: UInt128 = 0

  private static let lineFeed = UInt8(ascii: "\n")

  /// How many more bytes the request may have.
  var room: Int { HTTPLimits.request + (summary?.bodyLimit ?? 0) - size }

  /// Whether the request begins with `HEAD `. That is known even if the decoder refuses the rest.
  var isHead: Bool { beginning == 0x48_4541_4420 }

  /// Whether the request line ends in `RTSP/1.0`, or another version of it.
  var isOtherProtocol: Bool { UInt32(truncatingIfNeeded: ending >> (8 * "/1.0\r\n".utf8.count)) == 0x5254_5350 }

  /// Takes the next piece from the input; nil if there is no input, or no room.
  mutating func piece(from input: inout ByteBuffer) -> ByteBuffer? {
    let most = min(input.readableBytes, room)
    var length = min(summary?.bodyLength ?? 0, most)
    if length > 0 { summary?.bodyLength -= length } else { length = lengthToEmptyLine(in: input, atMost: most) }
    size += length
    return length > 0 ? input.readSlice(length: length) : nil
  }

  private mutating func lengthToEmptyLine(in input: ByteBuffer, atMost most: Int) -> Int {
    var start = 0
    while start < most {
      let end = input.firstOffset(of: RequestFramer.lineFeed, in: start..<most).map { $0 + 1 }
      let length = (end ?? most) - start
      lineLength += length
      let isEmpty = end != nil && lineLength <= 2
      if UInt8(truncatingIfNeeded: ending) != RequestFramer.lineFeed {
        keepEnds(of: input.readableBytesUInt8Span.extracting(start..<start + length))
      }
      start += length
      if end != nil { lineLength = 0 }
      if isEmpty { break }
    }
    return start
  }

  /// Keeps the first and the last bytes of the request line, which arrives in parts.
  private mutating func keepEnds(of part: Span<UInt8>) {
    for index in part.indices.prefix(max(5 - size, 0)) { beginning = beginning << 8 | UInt64(part[index]) }
    for index in part.indices.suffix(10) { ending = ending << 8 | UInt128(part[index]) }
  }
}
