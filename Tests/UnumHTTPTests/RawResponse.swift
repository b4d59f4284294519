// One request over a socket of its own, with exactly the bytes that a test names.

import Foundation
import NIOCore
import NIOPosix

struct RawResponse {
  var head: String
  var body: String
  var status: Int? { Int(head.dropFirst(9).prefix(3)) }
  var tag: Substring? { head.firstMatch(of: /ETag: "(.*)"/.ignoresCase())?.1 }

  func has(_ status: Int, _ words: String, tag: Substring? = nil) -> Bool {
    self.status == status && body.contains(words) && self.tag == tag
  }

  init(to line: String, _ fields: [String], body: String = "", atPort port: Int, of host: String = "127.0.0.1")
    async throws
  {
    let channel = try await ClientBootstrap(group: MultiThreadedEventLoopGroup.singleton)
      .connect(host: host, port: port) { channel in
        channel.eventLoop.makeCompletedFuture {
          try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
    let head = ["\(line) HTTP/1.1", "Host: localhost", "Content-Length: \(body.utf8.count)"] + fields
    let parts = try await channel.executeThenClose { input, output in
      try await output.write(ByteBuffer(string: (head + ["", body]).joined(separator: "\r\n")))
      var text = ""
      for try await bytes in input {
        text += String(buffer: bytes)
        let parts = text.components(separatedBy: "\r\n\r\n")
        let length = text.firstMatch(of: /Content-Length: (\d+)/.ignoresCase()).flatMap { Int($0.1) } ?? 0
        if parts.count == 2, parts[1].utf8.count == length || line.hasPrefix("HEAD") { return parts }
      }
      return ["", text]
    }
    self.head = parts[0]
    self.body = parts[1]
  }
}
