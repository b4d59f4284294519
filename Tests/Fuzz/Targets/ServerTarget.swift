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
  /// The node does not run, so no request changes it. A request that needs the node is parsed, and then waits for ever.
  private static func makeRoutes() -> UnumRoutes {
    let configuration = UnumNode.Configuration(size: 1, name: "n1", bind: "127.0.0.1:0", dataDirectory: nil)
    let node = UnumNode(configuration: configuration, logger: Logger(label: "fuzz"))
    // A node that still asks the others would show no written stamp.
    var state = NodeState()
    state.isAsking = false
    node.published.change(.readiness) { $0.show(state) }
    return UnumRoutes(node: node)
  }

  /// The first byte says how many of the others arrive in each read, which must not change any response. A third run
  /// adds incidents, such as a half-close or a drain.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let input = bytes.dropFirst()
    let readSize = Int(bytes.first ?? 0) + 1
    let reads = stride(from: input.startIndex, to: input.endIndex, by: readSize).map { input[$0...].prefix(readSize) }
    let whole = try statuses(in: output(for: [.read(input)]))
    let fragmented = try statuses(in: output(for: reads.map(Step.read)))
    try expect(whole == fragmented, "in one read the statuses are \(whole), and in several \(fragmented)")
    // Here any statuses will do. Both calls check rules as they go.
    _ = try statuses(in: output(for: stepsWithIncidents(from: input)))
  }

  /// Takes each byte from 0xF0 on as an incident, and the bytes between as reads. The last step stops the server.
  private static func stepsWithIncidents(from input: ArraySlice<UInt8>) -> [Step] {
    let firstIncidentByte: UInt8 = 0xF0
    var steps: [Step] = []
    var unread: ArraySlice<UInt8> = []
    for byte in input {
      guard byte >= firstIncidentByte else {
        unread.append(byte)
        continue
      }
      let index = Int(byte - firstIncidentByte) % Step.incidents.count
      steps += [.read(unread), Step.incidents[index]]
      unread = []
    }
    return steps + [.read(unread), .stop]
  }

  private enum Step {
    case read(ArraySlice<UInt8>)
    /// The response to the waiting request becomes ready.
    case respond
    case halfClose
    /// The client sends more than the receive buffer holds.
    case flood
    case enter(ServerPhase)
    case setWritable(Bool)
    /// This many seconds pass. Each ends with the server's sweep for connections that have timed out.
    case sweeps(Int)
    case stop
    case newValue
    case cancelWatchers

    static let incidents: [Step] = [
      .respond, .halfClose, .flood, .setWritable(false), .setWritable(true), .sweeps(1), .sweeps(10), .stop,
      .enter(.draining), .enter(.stopping), .enter(.finishing), .newValue, .cancelWatchers,
    ]
  }

  private static func perform(
    _ step: Step, _ connection: HTTPConnection, _ channel: EmbeddedChannel, _ table: ConnectionTable
  ) {
    switch step {
    case .read(let bytes): _ = try? channel.writeInbound(ByteBuffer(bytes: bytes))
    case .respond: connection.responseReady(table.routes.finalize(RouteResponse(), of: nil, latency: nil))
    case .halfClose: channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    case .flood:
      let spaces = ByteBuffer(repeating: UInt8(ascii: " "), count: 2 * HTTPLimits.receiveBuffer)
      _ = try? channel.writeInbound(spaces)
    // A server's phase never goes back.
    case .enter(let phase): table.enter(max(phase, table.phase))
    case .setWritable(let isWritable):
      channel.isWritable = isWritable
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
    // Reads take no time. Otherwise a long poll could time out only in the run that has more reads.
    if case .read = step { return channel.embeddedEventLoop.run() }
    channel.embeddedEventLoop.advanceTime(by: .milliseconds(100))
  }

  /// A watcher is a long poll or an event stream. It holds one of the server's watcher slots for as long as it lasts,
  /// ends with its client, and queues no events.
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

  /// Performs the steps on a new connection, checks the rules after each, and returns all that the server sent.
  private static func output(for steps: [Step]) throws(BrokenRule) -> [UInt8] {
    let loop = EmbeddedEventLoop()
    let (jobs, queue) = AsyncThrowingStream.makeStream(
      of: ConnectionTable.Job.self, bufferingPolicy: .bufferingNewest(0))
    let limits = HTTPLimits(openFiles: 1024, watchers: 1, share: nil)
    // The clock stands still, because a stall would defer the writes of only one of the runs that we compare.
    let table = ConnectionTable(routes: makeRoutes(), limits: limits, loop: loop, jobs: queue) {
      Instant(microseconds: 0)
    }
    let client = Client(address: Address(ipv4: 0x7F00_0001, port: 50_000))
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
      perform(step, connection, channel, table)
      while let bytes = try? channel.readOutbound(as: ByteBuffer.self) { output += bytes.readableBytesView }

      let sent = String(decoding: output[before...], as: UTF8.self)
      // Every final response has this field.
      let didRespond = sent.contains("Cache-Control: ")
      if wasDraining, didRespond {
        try expect(sent.contains("Connection: close"), "a drain keeps a connection: \(sent)")
      }
      try checkWatcher(connection, after: step, sent: sent)
      guard case .stop = step else { continue }
      guard case .closed = connection.machine.state else { throw BrokenRule("a connection outlasts its server") }
      if wasResponding { try expect(didRespond, "a stop leaves a request without a response") }
    }

    withExtendedLifetime(jobs) { _ = try? channel.finish() }
    loop.advanceTime(by: .seconds(10))
    let slots = client.slotCount.withLockedValue { $0 }
    try expect(slots == 0, "a closed connection keeps a watcher's slot")
    return output
  }

  /// The statuses of the final responses in the server's output. Throws if a response is malformed.
  private static func statuses(in output: [UInt8]) throws(BrokenRule) -> [Int] {
    let parts = output.split(separator: Array("\r\n\r\n".utf8)).map { String(decoding: $0, as: UTF8.self) }
    var statuses: [Int] = []
    var hasClosed = false
    var isChunked = false
    // We split at blank lines, so a part holds the previous response's body and then the next head. A part without a CR
    // is the last body alone. A chunked body ends with a blank line, so it is a part by itself.
    for part in parts where part.utf8.contains(UInt8(ascii: "\r")) {
      let lines = part.split(separator: "\r\n")
      if isChunked, !part.hasPrefix("HTTP/") {
        try checkChunks(lines)
      } else {
        statuses.append(try checkedStatus(ofHead: lines))
        try expect(!hasClosed, "a response follows the last one: \(part)")
        hasClosed = lines.contains("Connection: close")
      }
      isChunked = lines.contains("Transfer-Encoding: chunked")
    }
    return statuses
  }

  /// The lines alternate between a chunk's size and its data.
  private static func checkChunks(_ lines: [Substring]) throws(BrokenRule) {
    for index in stride(from: 1, to: lines.count, by: 2) {
      let declaredSize = Int(lines[index - 1], radix: 16)
      try expect(declaredSize == lines[index].utf8.count, "a broken chunk in \(lines)")
    }
  }

  /// A malformed head would mean that a client can inject header fields.
  private static func checkedStatus(ofHead lines: [Substring]) throws(BrokenRule) -> Int {
    // The previous response's body may precede the status line.
    let firstLine = lines[0]
    guard let version = firstLine.ranges(of: "HTTP/1.1 ").last else { throw BrokenRule("no status line in \(lines)") }
    guard let status = Int(firstLine[version.upperBound...].prefix(3)) else {
      throw BrokenRule("no status in \(lines)")
    }
    for field in lines.dropFirst() {
      try expect(field.contains(": "), "a field without a colon in \(lines)")
      try expect(!field.contains("\n"), "a field with a line feed in \(lines)")
    }
    try expect(status != 500, "an internal error: \(lines)")
    try expect(lines.contains("Cache-Control: no-store"), "not a response of ours: \(lines)")
    return status
  }
}
