// The HTTP server: any bytes as the input of one connection, through the decoder, the connection handler and the routes.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import Unum

@testable import UnumHTTP

/// The fuzz target `server`.
enum ServerTarget {
  /// The node does not run, so no input changes it. A request that needs it is parsed, and then waits for ever.
  private static let routes = UnumRoutes(
    node: UnumNode(configuration: .init(name: "n1", bind: "127.0.0.1:0"), logger: Logger(label: "fuzz")))

  /// The first byte says how many of the others arrive in each read, which must not change any response.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let input = bytes.dropFirst()
    let whole = try statuses(in: output(for: input, readSize: max(input.count, 1)))
    let parted = try statuses(in: output(for: input, readSize: Int(bytes.first ?? 0) + 1))
    try expect(whole == parted, "in one read the statuses are \(whole), and in several \(parted)")
  }

  private static func output(for input: ArraySlice<UInt8>, readSize: Int) throws(BrokenRule) -> [UInt8] {
    let loop = EmbeddedEventLoop()
    let (jobs, queue) = AsyncThrowingStream.makeStream(
      of: ConnectionTable.Job.self, bufferingPolicy: .bufferingNewest(0))
    let limits = HTTPLimits(openFiles: 1024, watchers: 1, share: nil)
    let table = ConnectionTable(routes: routes, limits: limits, loop: loop, jobs: queue)
    let client = Client(address: nil)
    let channel = EmbeddedChannel(handlers: HTTPConnection(client: client, table: table).handlers, loop: loop)
    for start in stride(from: input.startIndex, to: input.endIndex, by: readSize) {
      _ = try? channel.writeInbound(ByteBuffer(bytes: input[start...].prefix(readSize)))
      loop.run()
    }
    var output: [UInt8] = []
    while let bytes = try? channel.readOutbound(as: ByteBuffer.self) { output += bytes.readableBytesView }
    withExtendedLifetime(jobs) { _ = try? channel.finish() }
    // Count this client's slots only, because tests that run at the same time share the routes.
    try expect(client.slots.withLockedValue { $0 } == 0, "a closed connection keeps a watcher's slot")
    return output
  }

  /// The final statuses in an output. Each head must be well-formed, or a client could have put a field into it.
  private static func statuses(in output: [UInt8]) throws(BrokenRule) -> [Int] {
    let parts = output.split(separator: Array("\r\n\r\n".utf8)).map { String(decoding: $0, as: UTF8.self) }
    var statuses: [Int] = []
    // Each part is a head, after the body of the response before it. No body has a CR.
    for part in parts where part.utf8.contains(UInt8(ascii: "\r")) {
      let lines = part.split(separator: "\r\n")
      guard let start = lines[0].ranges(of: "HTTP/1.1 ").last, let status = Int(lines[0][start.upperBound...].prefix(3))
      else { throw BrokenRule("no status line in \(part)") }
      try expect(lines.dropFirst().allSatisfy { $0.contains(": ") && !$0.contains("\n") }, "a broken field in \(part)")
      try expect(status != 500 && lines.contains("Cache-Control: no-store"), "not a response of ours: \(part)")
      statuses.append(status)
    }
    return statuses
  }
}
