// A connection without a socket: every event in every state, and what the framer gives the decoder.
//
// Actions are compared as text. "decode 3" hands 3 bytes to the decoder, and "last" marks a response that ends its
// connection. A write is held until the event loop has read all ready sockets, which ends the loop's turn. After a
// stall of the process it is held longer, to see whether its client has given up.

import HTTPTypes
import NIOCore
import Testing

@testable import UnumHTTP

/// The states of `ConnectionStateMachine`, without their payloads.
enum ConnectionState: String, CaseIterable {
  case idle, receiving, held, responding, polling, watching, responded, flushing, lingering, aborted, closed
}

/// Drives a state machine, and describes its actions as text.
private struct Connection {
  typealias Event = ConnectionStateMachine.Event

  static let request = "POST /set/5 HTTP/1.1\r\nHost: a\r\n\r\n"

  var machine = ConnectionStateMachine(at: 0, hasVoters: false)
  /// The time, in sweeps. The server sweeps its connections once a second.
  var sweep = 0

  /// An active connection that has handled these events.
  init(_ events: [Event] = []) {
    handle(.activated)
    for event in events { handle(event) }
  }

  var state: ConnectionState { ConnectionState(rawValue: Connection.name(of: machine.state))! }

  /// The name of an enum's case, without its payload.
  private static func name(of value: Any) -> String { Mirror(reflecting: value).children.first?.label ?? "\(value)" }

  private static func description(of action: ConnectionStateMachine.Action) -> String {
    switch action {
    case .decode(let bytes): "decode \(bytes.readableBytes)"
    case .respond(let framing): "respond" + description(of: framing)
    case .refuse(let problem, let framing): "refuse \(problem.status.code)" + description(of: framing)
    case .sendEvents(_, isHeartbeatDue: true): "sendEvents or heartbeat"
    default: name(of: action)
    }
  }

  private static func description(of framing: ResponseFraming) -> String {
    var text = ""
    if framing.isLast { text += " last" }
    if framing.isChunked { text += " chunked" }
    if !framing.hasBody { text += " bodiless" }
    return text
  }

  /// Handles an event, and returns its immediate action and all actions that are due afterwards.
  @discardableResult
  mutating func handle(_ event: Event) -> [String] {
    var actions: [ConnectionStateMachine.Action] = []
    if let action = machine.handle(event, at: sweep) { actions.append(action) }
    while let action = machine.nextAction(at: sweep) { actions.append(action) }
    return actions.map(Connection.description)
  }

  /// Handles an event, but leaves the actions that follow it pending.
  private mutating func beginHandling(_ event: Event) { _ = machine.handle(event, at: sweep) }

  /// A connection that has received this input, and has decoded the first request in it.
  static func responding(to summary: RequestSummary = RequestSummary(), input: String = request) -> Connection {
    var connection = Connection()
    connection.beginHandling(.bytes(input))
    // The next action hands the bytes to the decoder, which reports the two events below.
    _ = connection.machine.nextAction(at: connection.sweep)
    connection.beginHandling(.headDecoded(summary))
    connection.handle(.requestDecoded)
    return connection
  }

  /// A connection that a write request has brought into this state.
  static func inState(_ state: ConnectionState) -> Connection {
    switch state {
    case .idle: Connection()
    case .receiving: Connection([.bytes(request), .headDecoded(RequestSummary(isWrite: true))])
    case .held: inState(.receiving).after(.requestDecoded)
    case .responding: inState(.held).after(.turnEnded(mayBeStale: false))
    case .polling: inState(.responding).after(.pollBegan)
    case .watching: inState(.responding).after(.responseReady(.events))
    case .responded: inState(.receiving).whileHandling(.requestFailed(.tooSlow))
    case .flushing: inState(.receiving).after(.requestFailed(.tooSlow))
    case .lingering: inState(.flushing).after(.flushed)
    case .aborted: inState(.receiving).whileHandling(.aborted(.evicted))
    case .closed: inState(.receiving).after(.closed)
    }
  }

  private func after(_ event: Event) -> Connection {
    var connection = self
    connection.handle(event)
    return connection
  }

  private func whileHandling(_ event: Event) -> Connection {
    var connection = self
    connection.beginHandling(event)
    return connection
  }
}

extension ConnectionStateMachine.Event {
  fileprivate static func bytes(_ text: String) -> Self { .received(ByteBuffer(string: text)) }
}

struct ConnectionStateMachineTests {
  private static var events: KeyValuePairs<String, ConnectionStateMachine.Event> {
    [
      "activated": .activated,
      "received": .bytes("GET"),
      "readCompleted": .readCompleted,
      "inputClosed": .inputClosed,
      "unwritable": .writabilityChanged(false),
      "headDecoded": .headDecoded(RequestSummary()),
      "requestDecoded": .requestDecoded,
      "turnEnded": .turnEnded(mayBeStale: false),
      "stalled": .turnEnded(mayBeStale: true),
      "requestFailed": .requestFailed(.bodyTooLong),
      "holdEnded": .holdEnded,
      "longStallEnded": .longStallEnded,
      "responseReady": .responseReady(.whole),
      "flushed": .flushed,
      "draining": .serverEntered(.draining),
      "stopping": .serverEntered(.stopping),
      "finishing": .serverEntered(.finishing),
      "swept": .swept,
      "aborted": .aborted(.stopped),
      "closed": .closed,
      "writable": .writabilityChanged(true),
      "eventsReady": .responseReady(.events),
      "pollBegan": .pollBegan,
      "visited": .visited(isOver: false),
      "over": .visited(isOver: true),
    ]
  }

  /// For each state and event: the actions, followed by the next state. The event comes after the idle timeout, so a
  /// sweep finds every deadline expired. The event "closed" is left out: it always closes without an action.
  private static let transitions: [ConnectionState: [String: String]] = [
    .idle: [
      "any other": "idle",
      "received": "decode 3, receiving",
      "readCompleted": "read, idle",
      "inputClosed": "endWatch, flush, flushing",
      "stopping": "endWatch, idle",
      "finishing": "endWatch, idle",
      "swept": "close, closed",
      "aborted": "close, closed",
    ],
    .receiving: [
      "any other": "receiving",
      "received": "decode 3, receiving",
      "readCompleted": "read, receiving",
      "inputClosed": "endWatch, flush, flushing",
      "requestDecoded": "enqueue, held",
      "requestFailed": "refuse 413 last, flush, flushing",
      "stopping": "endWatch, receiving",
      "finishing": "endWatch, receiving",
      "swept": "refuse 408 last, flush, flushing",
      "aborted": "refuse 503 last, close, closed",
    ],
    .held: [
      "any other": "held",
      "readCompleted": "read, held",
      "inputClosed": "endWatch, held",
      "holdEnded": "start, responding",
      "turnEnded": "start, responding",
      "stalled": "hold, held",
      "stopping": "endWatch, held",
      "finishing": "endWatch, held",
      "aborted": "refuse 503 last, close, closed",
    ],
    .responding: [
      "any other": "responding",
      "readCompleted": "read, responding",
      "inputClosed": "endWatch, responding",
      "responseReady": "respond, idle",
      "stopping": "endWatch, responding",
      "finishing": "endWatch, responding",
      "aborted": "refuse 504 last, close, closed",
      "eventsReady": "respond chunked, watching",
      "pollBegan": "subscribe, polling",
    ],
    .polling: [
      "any other": "polling",
      "readCompleted": "read, polling",
      "inputClosed": "endWatch, polling",
      "visited": "setTimer, polling",
      "over": "respondToPoll, responding",
      "stopping": "endWatch, polling",
      "finishing": "endWatch, polling",
      "aborted": "refuse 503 last, close, closed",
    ],
    .watching: [
      "any other": "watching",
      "readCompleted": "read, watching",
      "inputClosed": "endWatch, watching",
      "visited": "sendEvents or heartbeat, watching",
      "over": "endStream, idle",
      "writable": "requestVisit, watching",
      "stopping": "endWatch, watching",
      "finishing": "endWatch, watching",
      "aborted": "close, closed",
    ],
    .responded: [
      "any other": "flush, flushing",
      "readCompleted": "flush, read, flushing",
      "inputClosed": "endWatch, flush, flushing",
      "stopping": "endWatch, flush, flushing",
      "finishing": "endWatch, flush, flushing",
      "swept": "close, closed",
      "aborted": "close, closed",
    ],
    .flushing: [
      "any other": "flushing",
      "readCompleted": "read, flushing",
      "inputClosed": "endWatch, flushing",
      "flushed": "closeOutput, lingering",
      "stopping": "endWatch, flushing",
      "finishing": "endWatch, flushing",
      "swept": "close, closed",
      "aborted": "close, closed",
    ],
    .lingering: [
      "any other": "lingering",
      "readCompleted": "read, lingering",
      "inputClosed": "endWatch, close, closed",
      "stopping": "endWatch, lingering",
      "finishing": "endWatch, lingering",
      "swept": "close, closed",
      "aborted": "close, closed",
    ],
    .aborted: [
      "any other": "close, closed",
      "inputClosed": "endWatch, close, closed",
      "stopping": "endWatch, close, closed",
      "finishing": "endWatch, close, closed",
    ],
    .closed: [
      "any other": "closed",
      "inputClosed": "endWatch, closed",
      "stopping": "endWatch, closed",
      "finishing": "endWatch, closed",
    ],
  ]

  @Test(arguments: ConnectionState.allCases)
  func `each event does what the table says`(state: ConnectionState) throws {
    var outcomes = try #require(Self.transitions[state])
    outcomes["closed"] = "closed"

    for (name, event) in Self.events {
      // "any other" stands for all events that the state's row does not name.
      let expected = outcomes[name] ?? outcomes["any other"]
      var connection = Connection.inState(state)
      try #require(connection.state == state)
      connection.sweep = HTTPLimits.idleSeconds

      let actions = connection.handle(event)

      let outcome = actions + [connection.state.rawValue]
      #expect(outcome.joined(separator: ", ") == expected, "\(name)")
    }
  }

  @Test(arguments: [(ConnectionState.idle, 75), (.receiving, 10), (.flushing, 60), (.lingering, 2)])
  func `a state times out after its seconds, and not before`(state: ConnectionState, seconds: Int) {
    var connection = Connection.inState(state)

    connection.sweep = seconds - 1
    #expect(connection.handle(.swept) == [])

    connection.sweep = seconds
    #expect(connection.handle(.swept) != [])
  }

  @Test func `the first read is asked for once the socket is registered, even if a sweep came before`() {
    var connection = Connection()
    // Start over with a machine that is not activated yet.
    connection.machine = ConnectionStateMachine(at: 0, hasVoters: false)

    #expect(connection.handle(.swept) == [])
    #expect(connection.handle(.activated) == ["read"])
  }

  @Test(arguments: [(true, [4, 7, 10]), (false, [])])
  func `a stream gets a heartbeat at every third sweep since its start, if its client reads`(
    reads: Bool, expectedSweeps: [Int]
  ) {
    var connection = Connection.responding()
    connection.sweep = 1
    connection.handle(.responseReady(.events))
    if !reads { connection.handle(.writabilityChanged(false)) }
    var heartbeatSweeps: [Int] = []

    for sweep in 2...10 {
      connection.sweep = sweep
      let actions = connection.handle(.visited(isOver: false))
      if actions == ["sendEvents or heartbeat"] { heartbeatSweeps.append(sweep) }
    }

    #expect(heartbeatSweeps == expectedSweeps)
  }

  @Test(arguments: [(ConnectionState.polling, ["setTimer"]), (.watching, [])])
  func `a client that stops reading gets nothing more, and is closed after a minute`(
    state: ConnectionState, actionsBeforeTimeout: [String]
  ) {
    var connection = Connection.inState(state)
    // The broadcaster's visits check the timeouts of polls and watches.
    let tick = Connection.Event.visited(isOver: false)
    connection.sweep = 100
    connection.handle(.writabilityChanged(false))

    connection.sweep += 59
    #expect(connection.handle(tick) == actionsBeforeTimeout)

    connection.sweep += 1
    #expect(connection.handle(tick).last == "close")
  }

  @Test(arguments: [ServerPhase.draining, .stopping, .finishing])
  func `from the start of a drain, a response closes its connection`(phase: ServerPhase) {
    var connection = Connection.responding(input: Connection.request + Connection.request)
    connection.handle(.serverEntered(phase))

    #expect(connection.handle(.responseReady(.whole)) == ["respond last", "flush"])
  }

  @Test func `without a stall, a write starts although its client has closed in the same turn`() {
    var connection = Connection.inState(.held)
    connection.handle(.inputClosed)

    #expect(connection.handle(.turnEnded(mayBeStale: false)) == ["start"])
  }

  @Test func `a held write is refused if its client has closed meanwhile`() {
    var connection = Connection.inState(.held)
    connection.handle(.inputClosed)

    #expect(connection.handle(.holdEnded) == ["refuse 503 last", "flush"])
    #expect(connection.handle(.flushed) == ["close"])
  }

  @Test(arguments: [ConnectionState.receiving, .held])
  func `after a long stall, a write that has not begun is refused although its client waits`(state: ConnectionState) {
    var connection = Connection.inState(state)

    connection.handle(.longStallEnded)
    connection.handle(.requestDecoded)

    #expect(connection.handle(.turnEnded(mayBeStale: false)) == ["hold"])
    #expect(connection.handle(.holdEnded) == ["refuse 503 last", "flush"])
  }

  @Test func `after a long stall, an idle connection stays open until its next response`() {
    var connection = Connection.inState(.idle)
    #expect(connection.handle(.longStallEnded) == [])

    connection.handle(.received(ByteBuffer(string: Connection.request)))
    connection.handle(.headDecoded(RequestSummary()))
    connection.handle(.requestDecoded)

    #expect(connection.handle(.responseReady(.whole)) == ["respond last", "flush"])
  }

  @Test func `a read that is aborted is refused, because only a write may have taken effect`() {
    var connection = Connection.responding(to: RequestSummary(isHead: true))
    #expect(connection.handle(.aborted(.stopped)) == ["refuse 503 last bodiless", "close"])
  }

  @Test func `a pipelined request waits for the previous response, and for a writable socket`() {
    var connection = Connection.responding(input: Connection.request + "GET")
    #expect(connection.handle(.readCompleted) == [])

    connection.handle(.writabilityChanged(false))
    #expect(connection.handle(.responseReady(.whole)) == ["respond"])
    #expect(connection.handle(.writabilityChanged(true)) == ["decode 3", "read"])
  }

  @Test func `empty lines after a request do not begin another request`() {
    var connection = Connection.responding()
    connection.handle(.bytes("\r\n\n"))
    connection.handle(.responseReady(.whole))

    // A finishing server flushes and closes a connection that has no request under way.
    #expect(connection.handle(.serverEntered(.finishing)).last == "flush")
  }

  /// The response to HEAD ends with its head. HTTP/1.0 has no chunks, so its stream ends with the connection.
  @Test(arguments: [
    (RequestSummary(isHead: true), "respond chunked bodiless", ConnectionState.idle),
    (RequestSummary(isHead: true, isHTTP10: true), "respond bodiless", ConnectionState.idle),
    (RequestSummary(isHTTP10: true), "respond last", ConnectionState.watching),
  ])
  func `a stream is framed as its request allows`(summary: RequestSummary, action: String, state: ConnectionState) {
    var connection = Connection.responding(to: summary)
    #expect(connection.handle(.responseReady(.events)) == [action])
    #expect(connection.state == state)
  }

  @Test(arguments: ["HEAD /", "\r\nHEAD /get HTTP/1.1\r\nX"])
  func `the refusal of HEAD has no body, even before the decoder has the head`(text: String) {
    var connection = Connection()
    for scalar in text.unicodeScalars { connection.handle(.bytes(String(scalar))) }

    #expect(connection.handle(.requestFailed(.targetTooLong)) == ["refuse 414 last bodiless", "flush"])
  }

  @Test func `a client that expects 100 Continue gets it once`() {
    var connection = Connection([.bytes(Connection.request)])
    #expect(connection.handle(.headDecoded(RequestSummary(awaitsContinue: true, bodyLength: 2))) == ["sendContinue"])
    #expect(connection.handle(.bytes("1")) == ["decode 1"])
  }

  @Test(arguments: 1...30)
  func `the framer stops at the end of a request, whatever the size of the reads`(readSize: Int) {
    let head = "POST / HTTP/1.1\r\n\r\n"
    let nextRequest = "GET / HTTP/1.1\r\n"
    let bodies: [(body: String, contentLength: Int)] = [
      ("", 0),
      ("a\r\n\r\nb", 6),
      ("1\r\na\r\n0\r\n\r\n", 0),  // Chunked.
    ]

    for (body, contentLength) in bodies {
      var unread = ByteBuffer(string: head + body + nextRequest)
      var framer = RequestFramer()
      var decoded = ""
      var input = ByteBuffer()
      while decoded.utf8.count < (head + body).utf8.count {
        if input.readableBytes == 0 {
          let length = min(readSize, unread.readableBytes)
          input = unread.readSlice(length: length)!
        }
        let piece = framer.takePiece(from: &input)!
        decoded += String(buffer: piece)
        // The decoder would report the body's length at this point.
        if decoded == head { framer.summary = RequestSummary(bodyLength: contentLength) }
      }
      #expect(decoded == head + body)
    }
  }
}
