// Cuts a connection's bytes into pieces for NIO's decoder, so that the decoder never gets beyond one request.
//
// The decoder takes all that it is given, and a decoded request needs 25 times the memory of its bytes. The decoder
// also does not report a partial head, skips padding without a limit, and reads `RTSP/1.0` as `HTTP/1.0`.
//
// The framer makes up for this without parsing HTTP. It cuts after each empty line, which ends both a head and a
// chunked body. It cuts any other body at the Content-Length that the decoder has reported.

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
  /// The maximum size of a body for this route, in bytes.
  var bodyLimit = HTTPLimits.maximumBodySize
}

/// One request on its way into the decoder.
struct RequestFramer {
  /// The request's head, once the decoder has read it.
  var summary: RequestSummary?
  /// How many bytes of this request, and of its current line, have gone to the decoder.
  private var size = 0
  private var lineLength = 0
  /// The first and the last bytes of the request line so far, packed into integers with the latest byte lowest. A
  /// buffer would make the connection's state costly to copy.
  private var requestLinePrefix: UInt64 = 0
  private var requestLineSuffix: UInt128 = 0

  private static let prefixLength = 5  // "HEAD "
  private static let suffixLength = 10  // "RTSP/1.0\r\n"
  private static let emptyLineLength = 2  // "\r\n"
  private static let packedHEAD: UInt64 = 0x48_4541_4420  // "HEAD "
  private static let packedRTSP: UInt32 = 0x5254_5350  // "RTSP"
  private static let lineFeed = UInt8(ascii: "\n")

  /// How many more bytes the request may have.
  var remainingAllowance: Int {
    let bodyLimit = summary?.bodyLimit ?? 0
    return HTTPLimits.maximumRequestOverhead + bodyLimit - size
  }

  /// Whether the request begins with `HEAD `. That is known even if the decoder refuses the rest.
  var isHead: Bool { requestLinePrefix == Self.packedHEAD }

  /// Whether the request line ends in `RTSP/1.0`, or another version of it.
  var isOtherProtocol: Bool {
    let versionBits = "/1.0\r\n".utf8.count * UInt8.bitWidth
    let protocolName = UInt32(truncatingIfNeeded: requestLineSuffix >> versionBits)
    return protocolName == Self.packedRTSP
  }

  private var isRequestLineComplete: Bool {
    let lastByte = UInt8(truncatingIfNeeded: requestLineSuffix)
    return lastByte == Self.lineFeed
  }

  /// Takes the next piece from the input; nil if there is no input, or the request has reached its maximum size.
  mutating func takePiece(from input: inout ByteBuffer) -> ByteBuffer? {
    let maximumLength = min(input.readableBytes, remainingAllowance)
    guard maximumLength > 0 else { return nil }
    let length: Int
    if let remainingBodyLength = summary?.bodyLength, remainingBodyLength > 0 {
      length = min(remainingBodyLength, maximumLength)
      summary?.bodyLength -= length
    } else {
      length = scanToEmptyLine(in: input, maximumLength: maximumLength)
    }
    size += length
    return input.readSlice(length: length)
  }

  /// Returns the number of bytes up to and including the next empty line; `maximumLength` if there is none.
  private mutating func scanToEmptyLine(in input: ByteBuffer, maximumLength: Int) -> Int {
    var start = 0
    while start < maximumLength {
      let lineFeedOffset = input.firstOffset(of: Self.lineFeed, in: start..<maximumLength)
      var end = maximumLength
      if let lineFeedOffset { end = lineFeedOffset + 1 }
      if !isRequestLineComplete { recordRequestLine(input.readableBytesUInt8Span.extracting(start..<end)) }
      lineLength += end - start
      start = end

      // Without a line feed, the line continues in the next input.
      if lineFeedOffset == nil { break }
      let isEmptyLine = lineLength <= Self.emptyLineLength
      lineLength = 0
      if isEmptyLine { break }
    }
    return start
  }

  /// Keeps the first and the last bytes of the request line, which may arrive in parts.
  private mutating func recordRequestLine(_ part: Span<UInt8>) {
    let missingPrefixLength = max(Self.prefixLength - size, 0)
    for index in part.indices.prefix(missingPrefixLength) {
      requestLinePrefix = (requestLinePrefix << 8) | UInt64(part[index])
    }
    for index in part.indices.suffix(Self.suffixLength) {
      requestLineSuffix = (requestLineSuffix << 8) | UInt128(part[index])
    }
  }
}
