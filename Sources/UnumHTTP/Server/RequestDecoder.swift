// NIO's decoder of requests, with our limits, and without its stop after an offer to upgrade.
//
// NIO expects another protocol after a request with the field Upgrade, and decodes no more. We ignore the offer (RFC
// 9110, section 7.8), which Java makes with every request. So a new decoder takes the next request.

import NIOCore
import NIOHTTP1

/// Confined to its connection's event loop. It must get one request at a time, as from `RequestFramer`.
final class RequestDecoder: ByteToMessageDecoder {
  typealias InboundOut = HTTPServerRequestPart

  private var decoder: HTTPRequestDecoder = RequestDecoder.makeDecoder()
  private var needsReplacement: Bool = false

  private static func makeDecoder() -> HTTPRequestDecoder {
    var limits = NIOHTTPDecoderLimitConfiguration()
    limits.maxHeaderFieldSize = HTTPLimits.maximumHeadSize
    limits.maxHeaderListSize = HTTPLimits.maximumHeadSize
    limits.maxHeaderFieldCount = HTTPLimits.maximumFieldCount
    return HTTPRequestDecoder(limitConfiguration: limits)
  }

  /// Call this at the end of a request with the field Upgrade.
  func ignoreUpgrade() { needsReplacement = true }

  func decode(context: ChannelHandlerContext, buffer: inout ByteBuffer) throws -> DecodingState {
    if needsReplacement {
      needsReplacement = false
      decoder.decoderRemoved(context: context)
      decoder = Self.makeDecoder()
      decoder.decoderAdded(context: context)
    }
    return try decoder.decode(context: context, buffer: &buffer)
  }

  func decodeLast(context: ChannelHandlerContext, buffer: inout ByteBuffer, seenEOF: Bool) throws -> DecodingState {
    try decoder.decodeLast(context: context, buffer: &buffer, seenEOF: seenEOF)
  }

  func decoderAdded(context: ChannelHandlerContext) { decoder.decoderAdded(context: context) }
  func decoderRemoved(context: ChannelHandlerContext) { decoder.decoderRemoved(context: context) }
}
