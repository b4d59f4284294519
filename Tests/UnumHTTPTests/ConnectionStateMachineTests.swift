// A connection without a socket: every event in every state, and what the framer gives the decoder.

import HTTPTypes
import NIOCore
import Testing

@testable import UnumHTTP

/// A machine, with the words for what it does.
private struct Connection {
  typealias Event = ConnectionStateMachine.Event

  static let request = "POST /set/5 HTTP/1.1\r\nHost: a\r\n\r\n"

  var machine = ConnectionStateMachine(at: 0)
  var sweep = 0

  init(_ events: [Event] = []) { for event in [.activated] + events { handle(event) } }

  var state: String { Connection.name(of: machine.state) }

  private static func name(of value: Any) -> String { Mirror(reflecting: value).children.first?.label ?? "\(value)" }

  private static func words(for action: ConnectionStateMachine.Action) -> String {
    switch action {
    case .decode(let bytes): "decode \(bytes.readableBytes)"
    case .respond(let framing): "respond" + words(for: framing)
    case .refuse(let problem, let framing): "refuse \(problem.status.code)" + words(for: framing)
    case .sendEvents(_, isHeartbeatDue: true): "sendEvents or heartbeat"
    default: name(of: action)
    }
  }

  private static func words(for framing: ResponseFraming) -> String {
    (framing.isLast ? " last" : "") + (framing.isChunked ? " chunked" : "") + (framing.hasBody ? "" : " bodiless")
  }

  /// The reaction to an event, without what is due afterwards.
  mutating func react(to event: Event) -> String? { machine.handle(event, at: sweep).map(Connection.words) }

  /// The next thing that is due.
  mutating func next() -> String? { machine.nextAction(at: sweep).map(Connection.words) }

  /// The reaction to an event, and all that is due afterwards.
  @discardableResult
  mutating func handle(_ event: Event) -> [String] {
    var actions = react(to: event).map { [$0] } ?? []
    while let action = next() { actions.append(action) }
    return actions
  }

  /// Plays the decoder for one whole request, and returns what the machine does once it is complete.
  @discardableResult
  mutating func decode(_ summary: RequestSummary = RequestSummary()) -> [String] {
    _ = react(to: .headDecoded(summary))
    return handle(.requestDecoded)
  }

  /// A connection that has got these bytes, and has decoded the first request in them.
  static func responding(_ summary: RequestSummary = RequestSummary(), _ text: String = request) -> Connection {
    var connection = Connection()
    _ = connection.react(to: .bytes(text))
    _ = connection.next()
    connection.decode(summary)
    return connection
  }

  static func inState(_ state: String) -> Connection {
    let write = RequestSummary(isWrite: true)
    var connection = Connection(state == "idle" ? [] : [.bytes(request), .headDecoded(write)])
    switch state {
    case "held": connection.handle(.requestDecoded)
    case "responding":
      connection = inState("held")
      connection.handle(.turnEnded(mayBeStale: false))
    case "polling", "watching", "streaming":
      connection = inState("responding")
      connection.handle(state == "polling" ? .pollBegan : .responseReady(state == "watching" ? .events : .stream))
    case "responded": _ = connection.react(to: .requestFailed(.tooSlow))
    case "flushing": connection.handle(.requestFailed(.tooSlow))
    case "lingering": for event in [.requestFailed(.tooSlow), .flushed] as [Event] { connection.handle(event) }
    case "aborted": _ = connection.react(to: .aborted(.evicted))
    case "closed": connection.handle(.closed)
    default: break
    }
    return connection
  }
}

extension ConnectionStateMachine.Event {
  fileprivate static func bytes(_ text: String) -> Self { .received(ByteBuffer(string: text)) }
}

struct ConnectionStateMachineTests {
  private static let states = [
    "idle", "receiving", "held", "responding", "polling", "watching", "streaming", "responded", "flushing", "lingering",
    "aborted", "closed",
  ]

  private static var events: KeyValuePairs<String, ConnectionStateMachine.Event> {
    [
      "activated": .activated, "received": .bytes("GET"), "readCompleted": .readCompleted, "inputClosed": .inputClosed,
      "unwritable": .writabilityChanged(false), "headDecoded": .headDecoded(RequestSummary()),
      "requestDecoded": .requestDecoded, "turnEnded": .turnEnded(mayBeStale: false),
      "stalled": .turnEnded(mayBeStale: true),
      "requestFailed": .requestFailed(.bodyTooLong), "holdEnded": .holdEnded,
      "responseReady": .responseReady(.whole), "streamReady": .responseReady(.stream),
      "streamEnded": .streamEnded, "flushed": .flushed, "draining": .serverEntered(.draining),
      "stopping": .serverEntered(.stopping), "finishing": .serverEntered(.finishing), "swept": .swept,
      "aborted": .aborted(.stopped), "closed": .closed, "writable": .writabilityChanged(true),
      "eventsReady": .responseReady(.events), "pollBegan": .pollBegan, "visited": .visited(isOver: false),
      "over": .visited(isOver: true),
    ]
  }

  /// What each event does, 75 s after the state began: the actions, and the state in which the machine then waits.
  /// With any other event, a state does what it does without one.
  private static let transitions: [String: [String: String]] = [
    "idle": [
      "": "idle", "received": "decode 3, receiving", "readCompleted": "read, idle",
      "inputClosed": "endWatch, flush, flushing", "stopping": "endWatch, idle",
      "finishing": "endWatch, idle", "swept": "close, closed", "aborted": "close, closed",
    ],
    "receiving": [
      "": "receiving", "received": "decode 3, receiving", "readCompleted": "read, receiving",
      "inputClosed": "endWatch, flush, flushing", "requestDecoded": "enqueue, held",
      "requestFailed": "refuse 413 last, flush, flushing", "stopping": "endWatch, receiving",
      "finishing": "endWatch, receiving", "swept": "refuse 408 last, flush, flushing",
      "aborted": "refuse 503 last, close, closed",
    ],
    "held": [
      "": "held", "readCompleted": "read, held", "inputClosed": "endWatch, held", "holdEnded": "start, responding",
      "turnEnded": "start, responding", "stalled": "hold, held",
      "stopping": "endWatch, held", "finishing": "endWatch, held", "aborted": "refuse 503 last, close, closed",
    ],
    "responding": [
      "": "responding", "readCompleted": "read, responding", "inputClosed": "endWatch, responding",
      "responseReady": "respond, idle", "streamReady": "respond chunked, streaming", "stopping": "endWatch, responding",
      "finishing": "endWatch, responding", "aborted": "refuse 504 last, close, closed",
      "eventsReady": "respond chunked, watching", "pollBegan": "subscribe, polling",
    ],
    "polling": [
      "": "polling", "readCompleted": "read, polling", "inputClosed": "endWatch, polling",
      "visited": "setTimer, polling", "over": "respondToPoll, responding", "stopping": "endWatch, polling",
      "finishing": "endWatch, polling", "aborted": "refuse 503 last, close, closed",
    ],
    "watching": [
      "": "watching", "readCompleted": "read, watching", "inputClosed": "endWatch, watching",
      "visited": "sendEvents or heartbeat, watching", "over": "endStream, idle", "writable": "requestVisit, watching",
      "stopping": "endWatch, watching", "finishing": "endWatch, watching", "aborted": "close, closed",
    ],
    "streaming": [
      "": "streaming", "readCompleted": "read, streaming", "inputClosed": "endWatch, streaming",
      "streamEnded": "endStream, idle", "stopping": "endWatch, streaming", "finishing": "endWatch, streaming",
      "aborted": "close, closed",
    ],
    "responded": [
      "": "flush, flushing", "readCompleted": "flush, read, flushing", "inputClosed": "endWatch, flush, flushing",
      "stopping": "endWatch, flush, flushing", "finishing": "endWatch, flush, flushing", "swept": "close, closed",
      "aborted": "close, closed",
    ],
    "flushing": [
      "": "flushing", "readCompleted": "read, flushing", "inputClosed": "endWatch, flushing",
      "flushed": "closeOutput, lingering", "stopping": "endWatch, flushing", "finishing": "endWatch, flushing",
      "swept": "close, closed", "aborted": "close, closed",
    ],
    "lingering": [
      "": "lingering", "readCompleted": "read, lingering", "inputClosed": "endWatch, close, closed",
      "stopping": "endWatch, lingering", "finishing": "endWatch, lingering", "swept": "close, closed",
      "aborted": "close, closed",
    ],
    "aborted": [
      "": "close, closed", "inputClosed": "endWatch, close, closed", "stopping": "endWatch, close, closed",
      "finishing": "endWatch, close, closed",
    ],
    "closed": [
      "": "closed", "inputClosed": "endWatch, closed", "stopping": "endWatch, closed", "finishing": "endWatch, closed",
    ],
  ]

  @Test(arguments: states) func `each event does what the table says`(state: String) throws {
    let row = try #require(Self.transitions[state])
    for (name, event) in Self.events {
      var connection = Connection.inState(state)
      try #require(connection.state == state)
      connection.sweep = HTTPLimits.idleSeconds
      let outcome = (connection.handle(event) + [connection.state]).joined(separator: ", ")
      #expect(outcome == (name == "closed" ? "closed" : row[name] ?? row[""]), "\(name)")
    }
  }

  @Test(arguments: [("idle", 75), ("receiving", 10), ("flushing", 60), ("lingering", 2)])
  func `a state times out after its seconds, and not before`(state: String, seconds: Int) {
    var connection = Connection.inState(state)
    connection.sweep = seconds - 1
    #expect(connection.handle(.swept) == [])
    connection.sweep = seconds
    #expect(connection.handle(.swept) != [])
  }

  @Test func `the first read is asked for once the socket is registered, even if a sweep came before`() {
    var connection = Connection()
    connection.machine = ConnectionStateMachine(at: 0)
    #expect(connection.handle(.swept) == [])
    #expect(connection.handle(.activated) == ["read"])
  }

  @Test(arguments: [(true, [4, 7, 10]), (false, [])])
  func `a stream gets a heartbeat at every third sweep since its start, if its client reads`(reads: Bool, due: [Int]) {
    var connection = Connection.responding()
    connection.sweep = 1
    connection.handle(.responseReady(.events))
    if !reads { connection.handle(.writabilityChanged(false)) }
    let sweeps = (2...10).filter { sweep in
      connection.sweep = sweep
      return connection.handle(.visited(isOver: false)) == ["sendEvents or heartbeat"]
    }
    #expect(sweeps == due)
  }

  @Test(arguments: ["polling", "watching", "streaming"])
  func `a client that stops reading gets nothing more, and is closed after a minute`(state: String) {
    var connection = Connection.inState(state)
    let event: Connection.Event = state == "streaming" ? .swept : .visited(isOver: false)
    connection.sweep = 100
    connection.handle(.writabilityChanged(false))
    connection.sweep = 159
    #expect(connection.handle(event) == (state == "polling" ? ["setTimer"] : []))
    connection.sweep = 160
    #expect(connection.handle(event).last == "close")
  }

  @Test(arguments: [ServerPhase.draining, .stopping, .finishing])
  func `from the start of a drain, a response closes its connection`(phase: ServerPhase) {
    var connection = Connection.responding(RequestSummary(), Connection.request + Connection.request)
    connection.handle(.serverEntered(phase))
    #expect(connection.handle(.responseReady(.whole)) == ["respond last", "flush"])
  }

  @Test func `without a stall, a write starts although its client has closed in the same turn`() {
    var connection = Connection.inState("held")
    connection.handle(.inputClosed)
    #expect(connection.handle(.turnEnded(mayBeStale: false)) == ["start"])
  }

  @Test func `a held write is refused if its client has closed meanwhile`() {
    var connection = Connection.inState("held")
    connection.handle(.inputClosed)
    #expect(connection.handle(.holdEnded) == ["refuse 503 last", "flush"])
    #expect(connection.handle(.flushed) == ["close"])
  }

  @Test func `a read that is aborted is refused, because only a write may have taken effect`() {
    var connection = Connection.responding(RequestSummary(isHead: true))
    #expect(connection.handle(.aborted(.stopped)) == ["refuse 503 last bodiless", "close"])
  }

  @Test func `the next request waits for the response before it, and for room`() {
    var connection = Connection.responding(RequestSummary(), Connection.request + "GET")
    #expect(connection.handle(.readCompleted) == [])
    connection.handle(.writabilityChanged(false))
    #expect(connection.handle(.responseReady(.whole)) == ["respond"])
    #expect(connection.handle(.writabilityChanged(true)) == ["decode 3", "read"])
  }

  @Test func `empty lines behind a request begin no other`() {
    var connection = Connection.responding()
    connection.handle(.bytes("\r\n\n"))
    connection.handle(.responseReady(.whole))
    #expect(connection.handle(.serverEntered(.finishing)).last == "flush")
  }

  @Test(arguments: [
    (RequestSummary(isHead: true), "respond chunked bodiless", "idle"),
    (RequestSummary(isHead: true, isHTTP10: true), "respond bodiless", "idle"),
    (RequestSummary(isHTTP10: true), "respond last", "streaming"),
  ])
  func `a stream is framed as its request allows`(summary: RequestSummary, action: String, state: String) {
    var connection = Connection.responding(summary)
    #expect(connection.handle(.responseReady(.stream)) == [action])
    #expect(connection.state == state)
  }

  @Test(arguments: ["HEAD /", "\r\nHEAD /get HTTP/1.1\r\nX"])
  func `the refusal of HEAD has no body, even before the decoder has the head`(text: String) {
    var connection = Connection(text.unicodeScalars.map { .bytes(String($0)) })
    #expect(connection.handle(.requestFailed(.targetTooLong)) == ["refuse 414 last bodiless", "flush"])
  }

  @Test func `a client that waits for permission gets it once`() {
    var connection = Connection([.bytes(Connection.request)])
    #expect(connection.handle(.headDecoded(RequestSummary(awaitsContinue: true, bodyLength: 2))) == ["sendContinue"])
    #expect(connection.handle(.bytes("1")) == ["decode 1"])
  }

  @Test(arguments: 1...30) func `a piece never reaches into the next request, however the bytes are cut`(size: Int) {
    let head = "POST / HTTP/1.1\r\n\r\n"
    for (body, length) in [("", 0), ("a\r\n\r\nb", 6), ("1\r\na\r\n0\r\n\r\n", 0)] {
      var all = ByteBuffer(string: head + body + "GET / HTTP/1.1\r\n")
      var framer = RequestFramer()
      var decoded = ""
      var input = ByteBuffer()
      while decoded.utf8.count < (head + body).utf8.count {
        if input.readableBytes == 0 { input = all.readSlice(length: min(size, all.readableBytes))! }
        decoded += String(buffer: framer.takePiece(from: &input)!)
        if decoded == head { framer.summary = RequestSummary(bodyLength: length) }
      }
      #expect(decoded == head + body)
    }
  }
}
