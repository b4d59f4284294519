// The HTTP server: any bytes as the input of one connection, through the state machine, the decoder and the routes.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded
import UnumCore

@testable import Unum
@testable import UnumHTTP

/// The fuzz target `server`.
enum ServerTarget {
  /// The node does not run, so no request changes it. One that needs it is parsed, and then waits for ever.
  private static func makeRoutes() -> UnumRoutes {
    UnumRoutes(node: UnumNode(configuration: .init(name: "n1", bind: "127.0.0.1:0"), logger: Logger(label: "fuzz")))
  }

  /// The first byte says how many of the others arrive in each read, which must not change any response. A last run
  /// takes the bytes from 0xF0 on as things that happen to the connection.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let input = bytes.dropFirst()
    let readSize = Int(bytes.first ?? 0) + 1
    let reads = stride(from: input.startIndex, to: input.endIndex, by: readSize).map { input[$0...].prefix(readSize) }
    let whole = try statuses(in: output(for: [.read(input)]))
    let parted = try statuses(in: output(for: reads.map(Step.read)))
    try expect(whole == parted, "in one read the statuses are \(whole), and in several \(parted)")
    let incidents = input.filter { $0 >= 0xF0 }.map { Step.all[Int($0 - 0xF0) % Step.all.count] }
    let parts = input.split(omittingEmptySubsequences: false) { $0 >= 0xF0 }
    _ = try statuses(in: output(for: zip(parts, incidents + [.stop]).flatMap { [.read($0), $1] }))
  }

  private enum Step {
    case read(ArraySlice<UInt8>)
    /// The wait of the present request ends.
    case respond
    case halfClose
    case flood
    case enter(ServerPhase)
    case block(Bool)
    case sweeps(Int)
    case stop
    case newValue
    case cancelWatchers

    static let all: [Step] =
      [.respond, .halfClose, .flood, .block(true), .block(false), .sweeps(1), .sweeps(10), .stop]
      + [.enter(.draining), .enter(.stopping), .enter(.finishing), .newValue, .cancelWatchers]
  }

  private static func take(
    _ step: Step, _ connection: HTTPConnection, _ channel: EmbeddedChannel, _ table: ConnectionTable
  ) {
    switch step {
    case .read(let bytes): _ = try? channel.writeInbound(ByteBuffer(bytes: bytes))
    case .respond: connection.responseReady(table.routes.finalize(RouteResponse(), of: nil, latency: nil))
    case .halfClose: channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    case .flood: _ = try? channel.writeInbound(ByteBuffer(repeating: 0x20, count: 2 * HTTPLimits.receiveBuffer))
    case .enter(let phase): table.enter(max(phase, table.phase))
    case .block(let isBlocked):
      channel.isWritable = !isBlocked
      channel.pipeline.fireChannelWritabilityChanged()
    case .sweeps(let count):
      for _ in 0..<count {
        channel.embeddedEventLoop.advanceTime(by: .seconds(1))
        table.sweep()
      }
    case .stop: table.closeAll()
    case .newValue:
      table.routes.node.published.change(.value) { $0.stamp = Stamp(generation: $0.stamp.generation + 1, value: 5) }
    case .cancelWatchers: table.routes.watchers.cancelAll()
    }
    // Reads take no time, or their number would decide whether a poll ends.
    if case .read = step { return channel.embeddedEventLoop.run() }
    channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
  }

  /// A watch has a slot for as long as it lasts, ends with its client, and queues nothing.
  private static func checkWatcher(_ connection: HTTPConnection, after step: Step, sent: String) throws(BrokenRule) {
    switch (connection.machine.state, step) {
    case (.watching, .newValue) where !connection.machine.isWritable:
      try expect(!sent.contains("event: "), "an event is queued for a client that does not read")
    case (.polling, .halfClose), (.watching, .halfClose): throw BrokenRule("a watch outlasts its client")
    case (.polling, _), (.watching, _): try expect(connection.client.isWaiting, "a watcher has no slot")
    case (.idle, _): try expect(!connection.client.isWaiting, "an idle connection keeps a watcher's slot")
    default: break
    }
  }

  private static func output(for steps: [Step]) throws(BrokenRule) -> [UInt8] {
    let loop = EmbeddedEventLoop()
    let (jobs, queue) = AsyncThrowingStream.makeStream(
      of: ConnectionTable.Job.self, bufferingPolicy: .bufferingNewest(0))
    let limits = HTTPLimits(openFiles: 1024, watchers: 1, share: nil)
    // The clock stands still, because a stall would defer the writes of only one of the runs that we compare.
    let table = ConnectionTable(routes: makeRoutes(), limits: limits, loop: loop, jobs: queue) {
      Instant(microseconds: 0)
    }
    let client = Client(address: nil)
    let connection = HTTPConnection(client: client, table: table)
    let channel = EmbeddedChannel(handlers: connection.handlers, loop: loop)
    var output: [UInt8] = []
    for step in steps {
      let before = output.count
      let wasResponding =
        switch connection.machine.state {
        case .responding, .polling: true
        default: false
        }
      let wasDraining = table.phase >= .draining
      take(step, connection, channel, table)
      while let bytes = try? channel.readOutbound(as: ByteBuffer.self) { output += bytes.readableBytesView }
      let new = String(decoding: output[before...], as: UTF8.self)
      let isResponse = new.contains("Cache-Control: ")
      try expect(!wasDraining || !isResponse || new.contains("Connection: close"), "a drain keeps a connection: \(new)")
      try checkWatcher(connection, after: step, sent: new)
      guard case .stop = step else { continue }
      guard case .closed = connection.machine.state else { throw BrokenRule("a connection outlasts its server") }
      try expect(!wasResponding || isResponse, "a stop leaves a request without a response")
    }
    withExtendedLifetime(jobs) { _ = try? channel.finish() }
    loop.advanceTime(by: .seconds(10))
    try expect(client.slotCount.withLockedValue { $0 } == 0, "a closed connection keeps a watcher's slot")
    return output
  }

  /// The final statuses in an output. Each head must be well-formed, or a client could have put a field into it.
  private static func statuses(in output: [UInt8]) throws(BrokenRule) -> [Int] {
    let parts = output.split(separator: Array("\r\n\r\n".utf8)).map { String(decoding: $0, as: UTF8.self) }
    var statuses: [Int] = []
    var hasClosed = false
    var isChunked = false
    // Each part is a head, after the body before it. Only a body in chunks has a CR, and is its own part.
    for part in parts where part.utf8.contains(UInt8(ascii: "\r")) {
      let lines = part.split(separator: "\r\n")
      defer { isChunked = lines.contains("Transfer-Encoding: chunked") }
      if isChunked, !part.hasPrefix("HTTP/") {
        for index in stride(from: 1, to: lines.count, by: 2) {
          try expect(Int(lines[index - 1], radix: 16) == lines[index].utf8.count, "a broken chunk in \(part)")
        }
        continue
      }
      guard let start = lines[0].ranges(of: "HTTP/1.1 ").last, let status = Int(lines[0][start.upperBound...].prefix(3))
      else { throw BrokenRule("no status line in \(part)") }
      try expect(lines.dropFirst().allSatisfy { $0.contains(": ") && !$0.contains("\n") }, "a broken field in \(part)")
      try expect(status != 500 && lines.contains("Cache-Control: no-store"), "not a response of ours: \(part)")
      try expect(!hasClosed, "a response follows the last one: \(part)")
      hasClosed = lines.contains("Connection: close")
      statuses.append(status)
    }
    return statuses
  }
}
