import NIOCore

/// Inspects a connection's bytes in front of NIO's decoder, which does not report a partial head, skips padding without
/// a limit, and reads `RTSP/1.0` as `HTTP/1.0`.
final class RequestByteInspector: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  /// The bytes since the read in which the last request was complete. `HTTPConnection` resets it.
  var pending = 0
  /// Whether to pass input on. After the last request it is discarded here, so that the decoder cannot keep any.
  var takesMore = true
  /// Whether the last read ended with an empty line, as a request's head does.
  private(set) var endsWithEmptyLine = true
  /// The last bytes of the connection's first line, which name the protocol.
  private var lineEnd: [UInt8] = []

  private static let emptyLine = Array("\r\n\r\n".utf8)
  /// The length of `HTTP/1.1` with its line end.
  private static let versionLength = 10

  var isOtherProtocol: Bool { lineEnd.starts(with: "RTSP/".utf8) }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard takesMore else { return }
    let buffer = unwrapInboundIn(data)
    pending += buffer.readableBytes
    endsWithEmptyLine = RequestByteInspector.endsAsEmptyLine(buffer.readableBytesUInt8Span)
    if lineEnd.last != UInt8(ascii: "\n") {
      let bytes = buffer.readableBytesView
      let line = bytes.firstIndex(of: UInt8(ascii: "\n")).map { bytes[...$0] } ?? bytes
      lineEnd = (lineEnd + line.suffix(RequestByteInspector.versionLength)).suffix(RequestByteInspector.versionLength)
    }
    context.fireChannelRead(data)
  }

  private static func endsAsEmptyLine(_ bytes: Span<UInt8>) -> Bool {
    let last = bytes.extracting(last: 4)
    for index in last.indices where last[index] != emptyLine[4 - last.count + index] { return false }
    return true
  }
}
