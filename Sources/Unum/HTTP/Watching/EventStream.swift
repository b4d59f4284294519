// One watching client, and its answer that never ends.
//
// Nothing is queued for it. It gets the newest value when that changes, and when it has read what we sent; it never
// sees values that were replaced in between. So a client that does not read costs no more than one that does.

import NIOCore
import UnumCore

/// The events of one client. Used only on its loop.
final class EventStream {
  private let context: ChannelHandlerContext
  private let output: ConnectionOutput
  /// Whether the client understands chunked encoding. Otherwise the answer ends with the connection.
  private let isChunked: Bool
  /// What the client wants besides the value.
  let wanted: Command.News
  /// The greatest stamp that the client has.
  private var seen: Stamp?
  private var shownMembers = 0
  /// The number of the last log line that the client got.
  private var shownLine: UInt64 = 0
  /// Seconds since something was sent.
  private var silence = 0

  /// - Parameter seen: what the client already has, from here or from another node.
  init(
    _ context: ChannelHandlerContext, _ output: ConnectionOutput, isChunked: Bool, seen: Stamp?, wanted: Command.News
  ) {
    (self.context, self.output) = (context, output)
    (self.isChunked, self.seen, self.wanted) = (isChunked, seen, wanted)
  }

  /// Bytes that may wait in the kernel for a client that does not read: a hundred events. The usual buffer would grow
  /// to megabytes of values that were replaced long ago.
  private static let buffer = 16_384
  /// Seconds between two heartbeats. Proxies close a connection that has been idle for 30 to 60 seconds.
  private static let heartbeatSeconds = 15

  /// Sends the head of the answer.
  func begin(_ commonFields: String) {
    // An embedded channel has no socket, and does not need this.
    let options = context.channel.syncOptions
    try? options?.setOption(.socketOption(.so_sndbuf), value: EventStream.buffer)
    // We build the next event only when the kernel has taken all of the last one.
    try? options?.setOption(.writeBufferWaterMark, value: .init(low: 1, high: 1))
    let framing = isChunked ? "Transfer-Encoding: chunked\r\n\r\n" : "Connection: close\r\n\r\n"
    // The last field keeps nginx from buffering events.
    let head =
      "HTTP/1.1 200 OK\r\nContent-Type: \(HTTPAnswer.eventStream)\r\n\(HTTPAnswer.noStore)X-Accel-Buffering: no\r\n"
    output.write(ByteBuffer(string: head + commonFields + framing), context)
    append(EventText.start)
  }

  /// Sends what the client does not have, if it keeps up.
  /// - Parameter ceiling: the highest generation that a node can hold.
  func catchUp(with stamp: Stamp, ceiling: UInt64, _ news: MemberNews, _ lines: [LoggedLine]) {
    guard output.isWritable else { return }
    var text = ""
    // Another node may have shown the client a newer stamp. But an impossible stamp is a mistake, or was given up.
    if seen.map({ $0 < stamp || $0.generation > ceiling }) ?? true {
      seen = stamp
      text = EventText.value(stamp)
    }
    if wanted.contains(.members), shownMembers < news.version {
      text += shownMembers == 0 ? news.all : shownMembers == news.version - 1 ? news.changes : news.allAndForgotten
      shownMembers = news.version
    }
    if wanted.contains(.log), let last = lines.last, last.number > shownLine {
      text += lines.filter { $0.number > shownLine }.map(EventText.line).joined()
      shownLine = last.number
    }
    if !text.isEmpty { append(text) }
  }

  /// Another second has passed.
  /// - Returns: whether it sent a heartbeat.
  func sweep(mayBeat: Bool) -> Bool {
    silence += 1
    guard mayBeat, silence >= EventStream.heartbeatSeconds, output.isWritable else { return false }
    append(EventText.heartbeat)
    return true
  }

  /// Ends the answer, so that the client knows that it is complete.
  func end() {
    if isChunked { output.write(ByteBuffer(string: EventText.lastChunk), context) }
  }

  private func append(_ text: String) {
    silence = 0
    output.write(ByteBuffer(string: isChunked ? EventText.chunk(text) : text), context)
    output.flush(context)
  }
}
