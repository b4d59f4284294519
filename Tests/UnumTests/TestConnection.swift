// A connection without a socket, and helpers that write its requests and read its answers.

import NIOCore
import NIOEmbedded
import UnumCore

@testable import Unum

/// The server's side of one connection, without a socket.
struct TestConnection {
  let channel: EmbeddedChannel
  let table: ConnectionTable
  let pipelineCounts: EventCounts

  init(
    _ backend: any Backend, limits: HTTPLimits = HTTPLimits(), browsers: BrowserRules = BrowserRules(),
    counts: RequestCounts = RequestCounts(), table: ConnectionTable = ConnectionTable(wall: { 0 }),
    loop: EmbeddedEventLoop = EmbeddedEventLoop(), from client: String = "10.0.0.1", takesLittle: Bool = false,
    usesFastPath: Bool = true
  ) throws {
    channel = EmbeddedChannel(loop: loop)
    self.table = table
    pipelineCounts = EventCounts(takesLittle ? channel : nil)
    let connection = HTTPConnection(
      backend: backend, limits: limits, browsers: browsers, counts: counts, table: table, usesFastPath: usesFastPath)
    try channel.pipeline.syncOperations.addHandler(pipelineCounts)
    try connection.install(in: channel.pipeline.syncOperations)
    channel.remoteAddress = try SocketAddress(ipAddress: client, port: 1)
    channel.connect(to: try SocketAddress(ipAddress: client, port: 1), promise: nil)
  }

  /// The client sends bytes.
  func send(_ text: String) throws { try send(Array(text.utf8)) }

  func send(_ bytes: [UInt8]) throws { try channel.writeInbound(ByteBuffer(bytes: bytes)) }

  /// The answers since the last call.
  func answers() throws -> String {
    var text = ""
    while var buffer = try channel.readOutbound(as: ByteBuffer.self) {
      text += buffer.readString(length: buffer.readableBytes) ?? ""
    }
    return text
  }

  func exchange(_ text: String) throws -> String {
    try send(text)
    return try answers()
  }

  /// Lets this many seconds pass.
  func wait(seconds: Int) {
    for _ in 0..<seconds { table.sweep() }
  }

  var isOpen: Bool { channel.isActive }

  /// Flushes and reads that reach the socket. The socket may act full after each write and empty after each flush.
  final class EventCounts: ChannelDuplexHandler {
    typealias InboundIn = ByteBuffer
    typealias OutboundIn = ByteBuffer
    var flushes = 0
    var reads = 0
    private let filled: EmbeddedChannel?

    init(_ filled: EmbeddedChannel?) { self.filled = filled }

    func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
      context.write(data, promise: promise)
      turn(context, isWritable: false)
    }

    func flush(context: ChannelHandlerContext) {
      flushes += 1
      context.flush()
      turn(context, isWritable: true)
    }

    private func turn(_ context: ChannelHandlerContext, isWritable: Bool) {
      guard let filled, filled.isWritable != isWritable else { return }
      filled.isWritable = isWritable
      context.fireChannelWritabilityChanged()
    }

    func read(context: ChannelHandlerContext) {
      reads += 1
      context.read()
    }
  }
}

/// The header fields of every answer, with the clock at zero.
let commonFields =
  "Date: Thu, 01 Jan 1970 00:00:00 GMT\r\nX-Content-Type-Options: nosniff\r\n"
  + "Cross-Origin-Resource-Policy: same-origin\r\n"

/// A request with a Host field, as clients send it.
func request(_ line: String, _ fields: String..., body: String = "") -> String {
  "\(line) HTTP/1.1\r\nHost: a\r\n" + fields.map { $0 + "\r\n" }.joined() + "\r\n" + body
}

/// The status codes of the answers in this text, in order.
func statuses(_ text: String) -> [Int] {
  text.split(separator: "HTTP/1.1 ").compactMap { Int($0.prefix(3)) }
}

/// The text after the empty line of the first answer.
func body(_ text: String) -> String {
  guard let end = text.range(of: "\r\n\r\n") else { return "" }
  return String(text[end.upperBound...])
}

extension String {
  /// The first position of a text in this one.
  fileprivate func range(of text: String) -> Range<String.Index>? {
    ranges(of: text).first
  }
}
