// One request over a socket of its own, with exactly the bytes that a test names.

import Foundation
import NIOCore
import NIOPosix
import Testing

struct RawResponse {
  var head: String
  var body: String

  var status: Int? { Int(head.dropFirst("HTTP/1.1 ".count).prefix(3)) }
  var etag: Substring? { head.firstMatch(of: /ETag: "(?<tag>.*)"/.ignoresCase())?.tag }

  private var contentLength: Int? {
    guard let match = head.firstMatch(of: /Content-Length: (?<digits>\d+)/.ignoresCase()) else { return 0 }
    return Int(match.digits)
  }

  /// Expects this status, and this text in the body. Without `etag`, the response must have no ETag.
  func expect(
    status: Int, containing text: String, etag: Substring? = nil, sourceLocation: SourceLocation = #_sourceLocation
  ) {
    #expect(self.status == status, sourceLocation: sourceLocation)
    #expect(body.contains(text), sourceLocation: sourceLocation)
    #expect(self.etag == etag, sourceLocation: sourceLocation)
  }
}

extension RawResponse {
  /// Sends a request, such as `GET /get` with some header fields, and reads its response.
  init(to line: String, _ fields: [String], body: String = "", atPort port: Int, of host: String = "127.0.0.1")
    async throws
  {
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connect(host: host, port: port) { channel in
        channel.eventLoop.makeCompletedFuture {
          try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
    let headLines = ["\(line) HTTP/1.1", "Host: localhost", "Content-Length: \(body.utf8.count)"] + fields
    let request = headLines.joined(separator: "\r\n") + "\r\n\r\n" + body
    self = try await channel.executeThenClose { input, output in
      try await output.write(ByteBuffer(string: request))
      return try await Self.read(from: input, hasBody: !line.hasPrefix("HEAD"))
    }
  }

  /// Reads until the response is complete. If the connection ends before that, the result has an empty head.
  private static func read(from input: NIOAsyncChannelInboundStream<ByteBuffer>, hasBody: Bool) async throws
    -> RawResponse
  {
    var text = ""
    for try await bytes in input {
      text += String(buffer: bytes)
      let parts = text.components(separatedBy: "\r\n\r\n")
      guard parts.count == 2 else { continue }
      let response = RawResponse(head: parts[0], body: parts[1])
      let isComplete = !hasBody || response.body.utf8.count == response.contentLength
      if isComplete { return response }
    }
    return RawResponse(head: "", body: text)
  }
}
