// Bytes in, complete requests out, one at a time.
//
// Bytes wait here until a head is complete (see `HeadScanner`). NIO's decoder gets only that head, then the body that
// it announces, and nothing after that. So every limit is exact, and while a connection handles a request, the next
// ones wait as plain bytes.

import NIOCore
import NIOHTTP1

/// The reading side of one connection. A class, because the decoder calls back while it is being fed.
final class RequestReader {
  enum Reading {
    /// There is no complete request yet.
    case incomplete
    /// The client waits for permission to send the body.
    case awaitsContinue
    /// This request is complete.
    case request(ParsedRequest)
    /// This request is complete too, and was recognised by its bytes.
    case fastPath(FastPathRequest)
    /// The input is invalid, and nobody knows where the next request would begin.
    case failed(HTTPError)
  }

  private let limits: HTTPLimits
  private let cluster: String
  private let browsers: BrowserRules
  private let access: CurrentAccess
  private var scanner: HeadScanner
  private var known = KnownFields()
  /// Off only in tests that compare both paths.
  private let usesFastPath: Bool
  private var decoded = DecodedRequest()
  /// Input that has not been consumed yet.
  private var input = ByteBuffer()
  /// The request whose body is being read, and how many bytes of it may still come.
  private var body: (request: ParsedRequest, room: Int)?
  /// The error that the decoder reported.
  private var failure: HTTPError?

  init(limits: HTTPLimits, cluster: String, browsers: BrowserRules, access: CurrentAccess, usesFastPath: Bool) {
    self.limits = limits
    self.cluster = cluster
    self.browsers = browsers
    self.access = access
    self.usesFastPath = usesFastPath
    scanner = HeadScanner(limits: limits)
  }

  /// Whether nothing of a request has arrived.
  var isBetweenRequests: Bool { body == nil && !hasBytes }

  /// Whether any bytes are waiting.
  var hasBytes: Bool { input.readableBytes > 0 }

  func takeIn(_ bytes: consuming ByteBuffer) {
    if hasBytes { input.writeBuffer(&bytes) } else { input = bytes }
  }

  /// The rules have changed, so the same fields may mean something else. A request that is still arriving was judged by
  /// the old rules, and nobody kept its fields.
  func accessChanged() {
    known = KnownFields()
    body?.request.refuse(
      HTTPError(
        .unavailable, "This node's tokens changed while the request was arriving: send it again.", retryAfter: 0))
  }

  /// Throws away the waiting bytes.
  func clear() { input = ByteBuffer() }

  /// The decoder found a part of a request.
  func take(_ part: HTTPServerRequestPart) { decoded.take(part) }

  /// The decoder refused its input. It takes nothing more, so this is final.
  func fail(_ error: HTTPParserError) {
    if failure == nil { failure = limits.httpError(for: error) }
  }

  /// Reads the next request. Call it again until the result is incomplete.
  /// - Parameter decode: feeds the decoder, which calls `take` and `fail` before this returns.
  func next(decode: (ByteBuffer) -> Void) -> Reading {
    // The channel reuses a read buffer if nobody else holds it.
    defer { if !hasBytes { input = ByteBuffer() } }
    guard hasBytes else { return .incomplete }
    if let body { return readBody(of: body.request, room: body.room, decode) }
    if scanner.scanned == 0, let request = known.take(from: &input) { return .fastPath(request) }
    switch scanner.scan(input.readableBytesUInt8Span) {
    case .incomplete: return .incomplete
    case .complete(let length):
      let tabs = scanner.tabs
      scanner.reset()
      return readHead(length: length, tabs: tabs, decode)
    case .lineTooLong: return .failed(limits.lineTooLong)
    case .fieldsTooLong: return .failed(limits.fieldsTooLong)
    case .malformed: return .failed(limits.malformed)
    }
  }

  /// - Parameter tabs: the positions of tabs to replace with spaces.
  private func readHead(length: Int, tabs: [Int], _ decode: (ByteBuffer) -> Void) -> Reading {
    guard var bytes = input.readSlice(length: length) else { return .incomplete }
    for tab in tabs { bytes.setInteger(UInt8(ascii: " "), at: bytes.readerIndex + tab) }
    decoded = DecodedRequest()
    decode(bytes)
    if let failure { return .failed(failure) }
    guard let head = decoded.head, !decoded.hasSecondHead else { return .failed(limits.malformed) }
    // The decoder also accepts protocols that only look like HTTP.
    guard HeadScanner.isHTTP(bytes.readableBytesUInt8Span) else { return .failed(limits.otherProtocol) }
    let request = ParsedRequest(head, cluster: cluster, browsers, access.rules)
    if decoded.hasEnded {
      if usesFastPath { known.remember(bytes, request) }
      return .request(request)
    }
    switch request.framing {
    // The decoder waits for a body that we know nothing about.
    case .none: return .failed(limits.malformed)
    case .length(let length):
      guard length <= limits.body else { return .failed(limits.bodyTooLong) }
      body = (request, room: length)
    case .chunked:
      body = (request, room: limits.body)
    }
    if hasBytes { return next(decode: decode) }
    return request.awaitsContinue ? .awaitsContinue : .incomplete
  }

  /// Feeds the body to the decoder, which alone knows where it ends. If the length is known, feeds nothing beyond it.
  private func readBody(of request: consuming ParsedRequest, room: Int, _ decode: (ByteBuffer) -> Void) -> Reading {
    let length = min(room, input.readableBytes)
    guard let bytes = input.readSlice(length: length) else { return .incomplete }
    decode(bytes)
    // This comes first: a decoder error in bytes after the last chunk does not invalidate the request before them, and
    // the answer must not depend on whether they arrived with it. It is the last answer either way.
    if decoded.hasEnded {
      body = nil
      request.take(decoded.body)
      return .request(request)
    }
    if failure != nil { return .failed(limits.malformedBody) }
    guard length < room else { return .failed(limits.bodyTooLong) }
    body = (request, room: room - length)
    return .incomplete
  }
}

/// What the decoder has said since it got the head of a request.
private struct DecodedRequest {
  private(set) var head: HTTPRequestHead?
  /// The request, with its body, has ended.
  private(set) var hasEnded = false
  /// A second request began within what looked like one head. So the decoder and `HeadScanner` read the bytes
  /// differently, and nobody knows which of them a proxy in between would agree with.
  private(set) var hasSecondHead = false
  private(set) var body = RequestBody()

  mutating func take(_ part: HTTPServerRequestPart) {
    switch part {
    case .head(let head):
      hasSecondHead = self.head != nil
      self.head = head
    // The decoder keeps reading after a chunked body, but what follows belongs to another request.
    case .body(let bytes): if !hasEnded { body.take(bytes) }
    case .end: hasEnded = true
    }
  }
}
