// Feeds a client's bytes into the pipeline of a real connection, with a real node behind it but without a socket.
//
// The strongest rule needs no understanding of HTTP: however the network cuts the same bytes into pieces, the answers
// are the same. A decoder and a scanner that disagree about where a request ends would break it. And the fast path must
// answer as the decoder would, so each input goes both ways.

import NIOConcurrencyHelpers
import NIOCore
import NIOEmbedded

@testable import Unum
@testable import UnumCore

/// The fuzz target `http`.
enum HTTPTarget {
  /// The first byte decides how the others are cut; the others are what the client sends.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    guard let first = bytes.first else { return }
    let stream = bytes.dropFirst()
    let whole = try Client.answers(to: stream, cut: nil)
    try checkAnswers(whole)
    let cut = try Client.answers(to: stream, cut: first)
    try expect(
      Client.areSame(Client.finals(whole), Client.finals(cut)),
      "in pieces: \(Client.shown(cut)) and at once: \(Client.shown(whole))")
    let decoded = try Client.answers(to: stream, cut: nil, usesFastPath: false)
    try expect(
      Client.areSame(decoded, whole),
      "all decoded: \(Client.shown(decoded)) and the fast path taken: \(Client.shown(whole))")
  }

  // MARK: The form of answers

  /// There is nothing but complete answers: with a status and fields of ours, and a body of the announced length.
  private static func checkAnswers(_ answers: [UInt8]) throws(BrokenRule) {
    var rest = answers[...]
    while !rest.isEmpty {
      guard let head = AnswerHead(&rest) else { throw BrokenRule("no answer begins with \(Client.shown(Array(rest)))") }
      if head.isStream {
        try expect(rest.allSatisfy { $0 >= 0x20 || $0 == 0x0A || $0 == 0x0D }, "control characters in a stream")
        // A client that says no more gets the end of its stream, and nothing comes after it.
        return try expect(!head.isChunked || rest.reversed().starts(with: "\n\r\n\r0".utf8), "a stream without its end")
      }
      let isBodyless = rest.isEmpty || rest.starts(with: AnswerHead.start)
      guard head.length > 0, !isBodyless else { continue }
      try expect(rest.count >= head.length, "\(rest.count) bytes of \(head.length)")
      let body = rest.prefix(head.length)
      try expect(body.allSatisfy { $0 >= 0x20 || $0 == 0x0A }, "control characters in \(Client.shown(Array(body)))")
      rest = rest.dropFirst(head.length)
    }
  }
}

private enum Client {
  /// All answers to a client that sends these bytes and nothing more.
  static func answers(
    to stream: ArraySlice<UInt8>, cut: UInt8?, usesFastPath: Bool = true
  ) throws(BrokenRule) -> [UInt8] {
    do {
      return try converse(stream, cut: cut, usesFastPath: usesFastPath)
    } catch let error as BrokenRule {
      throw error
    } catch {
      throw BrokenRule("the pipeline threw \(error)")
    }
  }

  private static let tokens = [
    AccessToken(.read, Array("rrrrrrrrrrrrrrrrrrrrrr".utf8)), AccessToken(.write, Array("wwwwwwwwwwwwwwwwwwwwww".utf8)),
  ]

  private static func converse(
    _ stream: ArraySlice<UInt8>, cut: UInt8?, usesFastPath: Bool
  ) throws -> [UInt8] {
    let channel = EmbeddedChannel()
    // A client that sends a token meets a node that requires one.
    let isGuarded = !Array(stream).occurrences(of: Array("Bearer ".utf8)).isEmpty
    let table = ConnectionTable(access: AccessRules(tokens: isGuarded ? tokens : nil), wall: { 0 })
    var limits = HTTPLimits()
    // Small enough for the fuzzer to reach them.
    limits.requestLine = 256
    limits.fields = 512
    limits.body = 128
    limits.fieldCount = 8
    let connection = HTTPConnection(
      backend: NodeBackend(), limits: limits, browsers: BrowserRules(), counts: RequestCounts(), table: table,
      usesFastPath: usesFastPath)
    try connection.install(in: channel.pipeline.syncOperations)
    channel.connect(to: try SocketAddress(ipAddress: "127.0.0.1", port: 1), promise: nil)
    var rest = stream
    var size = cut.map { Int($0 & 15) + 1 } ?? max(stream.count, 1)
    while !rest.isEmpty, channel.isActive {
      try channel.writeInbound(ByteBuffer(bytes: rest.prefix(size)))
      rest = rest.dropFirst(size)
      // Pieces change in size, or the cuts would always hit the same places of lines of equal length.
      if let cut { size = (size &* 5 &+ Int(cut >> 4)) % 23 + 1 }
      // Some turns come between two pieces, and some after the last.
      if cut != nil { channel.embeddedEventLoop.advanceTime(by: .nanoseconds(TurnQueue.pause.nanoseconds / 2)) }
    }
    channel.pipeline.fireUserInboundEventTriggered(ChannelEvent.inputClosed)
    // The loop's clock and the sweep's advance together, as in a process: within a second everybody gets a turn.
    for _ in 0..<limits.idleSeconds + limits.lingerSeconds + 1 where channel.isActive {
      channel.embeddedEventLoop.advanceTime(by: .seconds(1))
      table.sweep()
    }
    channel.embeddedEventLoop.run()
    try expect(!channel.isActive, "a client that said all it will is kept for ever")
    var answers: [UInt8] = []
    while let buffer = try channel.readOutbound(as: ByteBuffer.self) { answers += buffer.readableBytesView }
    return withoutNonces(answers)
  }

  /// Each page has another number, which must not count as a difference.
  private static func withoutNonces(_ answers: [UInt8]) -> [UInt8] {
    var answers = answers
    for mark in answers.occurrences(of: Array("'nonce-".utf8)) {
      let nonce = Array(answers[mark.upperBound...].prefix(PageText.nonceLength))
      for place in answers.occurrences(of: nonce) {
        answers.replaceSubrange(place, with: repeatElement(0x30, count: nonce.count))
      }
    }
    return answers
  }

  /// The answers without interim ones: whether the server asks for a body depends on whether it is there already.
  static func finals(_ answers: [UInt8]) -> [UInt8] {
    let interim = Array("HTTP/1.1 100 Continue\r\n\r\n".utf8)
    var finals = answers
    for place in answers.occurrences(of: interim).reversed() { finals.removeSubrange(place) }
    return finals
  }

  /// Whether answers differ at most in what depends on how fast the machine is.
  static func areSame(_ one: [UInt8], _ other: [UInt8]) -> Bool { one == other || timeless(one) == timeless(other) }

  /// The answers without the times that `/metrics` gives of earlier ones.
  private static func timeless(_ answers: [UInt8]) -> [UInt8] {
    let times = Array("unum_http_request_seconds".utf8)
    guard !answers.occurrences(of: times).isEmpty else { return answers }
    let lines = answers.split(separator: 0x0A, omittingEmptySubsequences: false)
    let length = Array("Content-Length:".utf8)
    return Array(lines.filter { !$0.starts(with: times) && !$0.starts(with: length) }.joined(separator: [0x0A]))
  }

  static func shown(_ bytes: [UInt8]) -> String { String(decoding: bytes, as: UTF8.self).debugDescription }
}

private struct AnswerHead {
  static let start = Array("HTTP/1.1 ".utf8)
  private static let statuses = Set(HTTPStatus.allCases.map { "\($0.rawValue) \($0.reason)" } + ["100 Continue"])
  private static let fields: Set<Substring> = [
    "Content-Type", "Content-Length", "ETag", "Cache-Control", "Connection", "Allow", "WWW-Authenticate", "Retry-After",
    "Date",
    "X-Content-Type-Options", "Cross-Origin-Resource-Policy", "X-Accel-Buffering", "Transfer-Encoding",
    "Content-Security-Policy", "Referrer-Policy",
  ]
  /// Browsers must not take any answer for a script, nor show it to a page of another site, and caches look for the
  /// date.
  private static let needed: Set<Substring> = [
    "Date", "X-Content-Type-Options: nosniff", "Cross-Origin-Resource-Policy: same-origin",
  ]
  var length = 0
  var isStream = false
  var isChunked = false

  /// Takes a head off the front; nil if something else is there.
  init?(_ bytes: inout ArraySlice<UInt8>) {
    var missing = AnswerHead.needed
    guard bytes.starts(with: AnswerHead.start), let first = AnswerHead.line(&bytes),
      AnswerHead.statuses.contains(String(first.dropFirst(AnswerHead.start.count)))
    else { return nil }
    while let line = AnswerHead.line(&bytes) {
      // An interim answer has no fields.
      if line.isEmpty, missing.isEmpty || first.hasSuffix(" 100 Continue") { return }
      let parts = line.split(separator: ":", maxSplits: 1)
      guard parts.count == 2, AnswerHead.fields.contains(parts[0]) else { return nil }
      missing.subtract([parts[0], line[...]])
      if parts[0] == "Content-Length" { length = Int(parts[1].dropFirst()) ?? 0 }
      if parts[0] == "X-Accel-Buffering" { isStream = true }
      if parts[0] == "Transfer-Encoding" { isChunked = true }
    }
    return nil
  }

  private static func line(_ bytes: inout ArraySlice<UInt8>) -> String? {
    guard let end = bytes.firstIndex(of: 0x0D), bytes[end...].starts(with: [0x0D, 0x0A]) else { return nil }
    defer { bytes = bytes[(end + 2)...] }
    return String(decoding: bytes[..<end], as: UTF8.self)
  }
}

// MARK: The node behind it

/// A node that is ready, and lists members with names that strangers chose.
private final class NodeBackend: Backend {
  let size: Int? = 1
  let cluster = "unum"
  private let node: NIOLockedValueBox<Node>
  private static let now = Now(monotonic: Instant(microseconds: 5_000_000), wall: FuzzInput.wall)
  /// All nodes begin as a copy of this one, because making one costs more than most inputs. Its time advances from
  /// deadline to deadline, because the node would take a longer step for a stall of its process, in which no time
  /// passes for it.
  private static let ready: Node = {
    let start = Now(monotonic: Instant(microseconds: 0), wall: FuzzInput.wall)
    var node = Node(
      identity: Identity(address: FuzzInput.node, name: "n", httpPort: 8080), settings: Settings(), seed: 7,
      key: SecretKey(low: 1, high: 2), now: start)
    while node.nextDeadline < now.monotonic {
      _ = node.handle(.timePassed, at: Now(monotonic: node.nextDeadline, wall: FuzzInput.wall))
    }
    return node
  }()

  init() { node = NIOLockedValueBox(NodeBackend.ready) }

  var published: Stamp { node.withLockedValue(\.stamp) }
  var readiness: ReadinessState { .ready(.first) }

  func set(_ value: Int64, completion: @escaping @Sendable (Answer) -> Void) {
    handle(.setRequested(value, RequestID(1)), completion)
  }

  func notify(
    _ stamp: Stamp, _ lineage: Lineage, by notifier: String, completion: @escaping @Sendable (Answer) -> Void
  ) {
    handle(.notified(stamp, lineage, by: notifier, RequestID(1)), completion)
  }

  /// Nobody else is there who could hold it. The node would say so after the time, which does not pass here.
  func waitForCopies(
    of stamp: Stamp, _ goal: CopyGoal, within time: Duration, until withdrawal: Withdrawal,
    completion: @escaping @Sendable (Answer) -> Void
  ) {
    let receipt = Receipt(
      stamp: stamp, copies: 1, onDisk: 0, needed: 1, members: 1, behind: [], waited: .zero, isSuperseded: false)
    completion(.copied(receipt))
  }

  private func handle(_ event: Event, _ completion: (Answer) -> Void) {
    let effects = node.withLockedValue { $0.handle(event, at: NodeBackend.now) }
    for case .answer(_, let answer) in effects { completion(answer) }
  }

  func status() -> StatusSnapshot {
    var status = node.withLockedValue { $0.status(at: NodeBackend.now) }
    var foreign = status.members[0]
    foreign.name = "\"\r\n\u{1B}[2J\\ü\u{2028}"
    status.members.append(foreign)
    return status
  }

  /// Only this client could change anything, and it is waiting.
  func atNextChange(_ wake: @escaping @Sendable () -> Void) {}

  /// One line, with what the client asked about.
  func replay(_ wanted: ReplayWanted, completion: @escaping @Sendable (ReplayAnswer) -> Void) {
    var replay = Replay()
    replay.lines = [Replay.Line(time: FuzzInput.wall, mark: "<<", text: wanted.about ?? "")]
    completion(.done(replay))
  }

  func recentLines() -> [LoggedLine] { [] }
  func metrics() -> [Metric] { [] }
}
