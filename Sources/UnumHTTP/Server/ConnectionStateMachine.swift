// What a connection does, as a value: events in, actions out. `HTTPConnection` carries the actions out.
//
// A connection decodes one request at a time, and reads no more while bytes wait behind that request. So a request has
// a deadline, responses keep their order, and a client that pipelines without reading makes us hold little. Rejected:
// NIO's pipelining handler, which cannot take a response as bytes and does not notice that a watcher has gone; and an
// idle timeout, which a client resets with each byte that it drips.
//
// Time is counted in sweeps, one a second, so serving a request sets no timer. A long poll or a stream of events has
// no task either. The `Broadcaster` visits it after each change and each sweep, and the machine says what is due.

import NIOCore
import NIOHTTP1

/// How far a server's stop has come. Each phase includes those before it.
enum ServerPhase: Comparable, CaseIterable {
  case serving
  /// Every response closes its connection.
  case draining
  /// Streams and long polls end, and no new connection is made.
  case stopping
  /// Requests that were on their way have arrived, so idle connections that had an answer close. A listener closes
  /// once its accept queue is empty.
  case finishing
}

struct ConnectionStateMachine {
  enum State {
    /// Between two requests, or before the first. Can move to: receiving, answered.
    case idle(isNew: Bool)
    /// A request has begun to arrive. Can move to: held, answering, answered.
    case receiving(RequestFramer)
    /// A write waits for the end of the loop's turn, and longer after a stall. Can move to: answering, answered.
    case held(RequestSummary)
    /// The routes have the request. Can move to: idle, polling, watching, streaming, answered.
    case answering(RequestSummary)
    /// A long poll waits for a change. Can move to: answering.
    case polling(RequestSummary)
    /// The head of a stream of events is sent. A heartbeat is due at this sweep. Can move to: idle, answered.
    case watching(ResponseFraming, heartbeat: Int)
    /// The head of a long report is sent, and a task writes the rest. Can move to: idle, answered.
    case streaming(ResponseFraming)
    /// The last response is written, and further input is thrown away. Can move to: flushing.
    case answered
    /// The last response is on its way to the kernel. Can move to: lingering.
    case flushing
    /// Our side is closed, and the client has time to read and to close its own. Can move to: closed.
    case lingering
    /// The connection must close at once. Any state can move here. Can move to: closed.
    case aborted
    case closed
  }

  /// How the body of a response comes.
  enum Body { case whole, events, stream }

  enum Event {
    /// The socket is registered. A sweep may come earlier, and NIO would ignore a read that we asked for then.
    case activated
    case received(ByteBuffer)
    case readCompleted
    /// The client has closed its sending side, or the whole connection: we cannot tell which.
    case inputClosed
    case writabilityChanged(Bool)
    case headDecoded(RequestSummary)
    case requestDecoded
    /// It is time for a held write to start. `mayBeStale` says that it may have waited while the node stalled.
    case turnEnded(mayBeStale: Bool)
    /// The arriving request is malformed, or cannot be taken.
    indirect case requestFailed(RouteError)
    case holdEnded
    case responseReady(Body)
    case pollBegan
    /// It is this watcher's turn. `isOver` says that its slot is cancelled, or that a poll has news or no time left.
    case visited(isOver: Bool)
    case streamEnded
    case flushed
    case serverEntered(ServerPhase)
    case swept
    /// The connection must close now. A client that waits for a response gets this problem, or 504 for a write.
    indirect case aborted(RouteError)
    case closed
  }

  enum Action {
    case read
    case decode(ByteBuffer)
    case sendContinue
    /// Pass in `turnEnded` once the loop has read all sockets that were ready.
    case enqueue
    /// Pass in `holdEnded` once the loop has had time to see whether the client has closed.
    case hold
    /// Give the request to the routes, and pass in `responseReady`.
    case start
    case respond(ResponseFraming)
    indirect case refuse(RouteError, ResponseFraming)
    /// Join the broadcaster, which passes in `visited`.
    case subscribe
    case requestVisit
    /// See to it that the poll is visited at its deadline.
    case setTimer
    /// Leave the broadcaster, let the routes answer the poll, and pass in `responseReady`.
    case answerPoll
    case sendEvents(isChunked: Bool, isHeartbeatDue: Bool)
    /// End the body. A stream of events first sends what it still has, and leaves the broadcaster.
    case endStream(isChunked: Bool)
    /// End the client's stream or long poll. A write goes on.
    case endWatch
    /// Pass in `flushed` once all that was written has reached the kernel.
    case flush
    case closeOutput
    case close
  }

  /// What a connection is doing, and since which sweep. The lowest is evicted first.
  enum Activity: Comparable {
    /// The last response is written, and the client has not closed the connection yet.
    case answered(since: Int)
    /// The connection is between two requests.
    case idle(since: Int)
    /// A request has begun to arrive, or the first one is on its way.
    case unfinished(since: Int)
    /// The client does not read its responses.
    case blocked(since: Int)
    /// The client waits for a response.
    case busy(since: Int)
  }

  private enum Input { case inactive, paused, reading, closed }

  private(set) var state = State.idle(isNew: true)
  /// The sweep at which the state, or the writability, last changed.
  private var since: Int
  private var input = Input.inactive
  /// The bytes that the decoder has not got yet.
  private var backlog = ByteBuffer()
  private(set) var isWritable = true
  private var server = ServerPhase.serving

  init(at sweep: Int) { since = sweep }

  // MARK: Events

  /// Takes an event, and returns the reaction, if any. Call `nextAction` afterwards. An event that does not fit the
  /// state is a late one, such as the response to a request that was aborted, and is ignored.
  mutating func handle(_ event: Event, at sweep: Int) -> Action? {
    switch event {
    case .activated: if input == .inactive { input = .paused }
    case .received(let bytes): keep(bytes)
    case .readCompleted: if input == .reading { input = .paused }
    case .inputClosed:
      input = .closed
      return .endWatch
    case .writabilityChanged(let isWritable):
      self.isWritable = isWritable
      since = sweep
      if isWritable, case .watching = state { return .requestVisit }
    case .headDecoded(let summary): return begin(summary, at: sweep)
    case .requestDecoded:
      guard case .receiving(let framer) = state, let request = framer.summary else { return nil }
      enter(request.isWrite ? .held(request) : .answering(request), at: sweep)
      return request.isWrite ? .enqueue : .start
    // After a stall, the client may have given up and written something else on another node. Then the old write would
    // come last and win. The client's close is queued behind its request, so give the loop time to see it.
    case .turnEnded(let mayBeStale):
      if case .held(let request) = state { return mayBeStale ? .hold : start(request, at: sweep) }
    case .requestFailed(let problem):
      if case .receiving(let framer) = state { return refuse(problem, isHead: framer.isHead, at: sweep) }
    case .holdEnded:
      guard case .held(let request) = state else { return nil }
      return input == .closed ? refuse(.stalled, isHead: request.isHead, at: sweep) : start(request, at: sweep)
    case .responseReady(let body): return respond(with: body, at: sweep)
    case .pollBegan: return beginPoll(at: sweep)
    case .visited(let isOver): return visit(isOver: isOver, at: sweep)
    case .streamEnded: if case .streaming(let framing) = state { return endStream(framing, at: sweep) }
    case .flushed:
      guard case .flushing = state else { return nil }
      enter(.lingering, at: sweep)
      return input == .closed ? nil : .closeOutput
    case .serverEntered(let phase):
      server = phase
      return phase >= .stopping ? .endWatch : nil
    case .swept: return enforceTimeouts(at: sweep)
    case .aborted(let problem): return abort(because: problem, at: sweep)
    case .closed: enter(.closed, at: sweep)
    }
    return nil
  }

  /// Adds to the backlog. We ask for a read only when that is empty, but when a client closes its sending side, NIO
  /// reads all that the kernel holds, which `HTTPLimits.receiveBuffer` bounds.
  private mutating func keep(_ bytes: ByteBuffer) {
    guard takesRequests else { return }
    guard backlog.readableBytes > 0 else { return backlog = bytes }
    backlog.discardReadBytes()
    backlog.writeImmutableBuffer(bytes)
  }

  private var takesRequests: Bool {
    switch state {
    case .idle, .receiving, .held, .answering, .polling, .watching, .streaming: true
    case .answered, .flushing, .lingering, .aborted, .closed: false
    }
  }

  private mutating func begin(_ summary: RequestSummary, at sweep: Int) -> Action? {
    guard case .receiving(var framer) = state else { return nil }
    guard !framer.isOtherProtocol else { return refuse(.otherProtocol, isHead: summary.isHead, at: sweep) }
    framer.summary = summary
    state = .receiving(framer)
    return nil
  }

  private mutating func start(_ request: RequestSummary, at sweep: Int) -> Action {
    enter(.answering(request), at: sweep)
    return .start
  }

  private mutating func respond(with body: Body, at sweep: Int) -> Action? {
    guard case .answering(let request) = state else { return nil }
    let streams = body != .whole && !request.isHead
    // HTTP/1.0 has no chunks, so there a stream ends with its connection.
    let framing = ResponseFraming(
      hasBody: !request.isHead, isLast: request.isLast || server >= .draining || streams && request.isHTTP10,
      isChunked: body != .whole && !request.isHTTP10, confirmsKeepAlive: request.isHTTP10)
    switch streams ? body : .whole {
    case .whole: endResponse(framing, at: sweep)
    case .events: enter(.watching(framing, heartbeat: sweep + HTTPLimits.heartbeatSeconds), at: sweep)
    case .stream: enter(.streaming(framing), at: sweep)
    }
    return .respond(framing)
  }

  private mutating func endResponse(_ framing: ResponseFraming, at sweep: Int) {
    enter(framing.isLast || server >= .draining ? .answered : .idle(isNew: false), at: sweep)
  }

  private mutating func endStream(_ framing: ResponseFraming, at sweep: Int) -> Action {
    endResponse(framing, at: sweep)
    return .endStream(isChunked: framing.isChunked)
  }

  private mutating func beginPoll(at sweep: Int) -> Action? {
    guard case .answering(let request) = state else { return nil }
    enter(.polling(request), at: sweep)
    return .subscribe
  }

  private mutating func visit(isOver: Bool, at sweep: Int) -> Action? {
    switch state {
    case .polling(let request) where isOver:
      enter(.answering(request), at: sweep)
      return .answerPoll
    case .polling: return enforceTimeouts(at: sweep) ?? .setTimer
    case .watching(let framing, _) where isOver: return endStream(framing, at: sweep)
    // A client that does not read skips values, and gets the newest one once it has room.
    case .watching where !isWritable: return enforceTimeouts(at: sweep)
    case .watching(let framing, let heartbeat):
      // Events do not restart this count, or one write would make the heartbeats of all streams fall into one sweep.
      if sweep >= heartbeat { state = .watching(framing, heartbeat: sweep + HTTPLimits.heartbeatSeconds) }
      return .sendEvents(isChunked: framing.isChunked, isHeartbeatDue: sweep >= heartbeat)
    case .idle, .receiving, .held, .answering, .streaming, .answered, .flushing, .lingering, .aborted, .closed:
      return nil
    }
  }

  /// Ends the connection with an error, because we cannot tell where the next request would begin.
  private mutating func refuse(_ problem: RouteError, isHead: Bool, at sweep: Int) -> Action {
    enter(.answered, at: sweep)
    return .refuse(problem, ResponseFraming(hasBody: !isHead, isLast: true))
  }

  private mutating func abort(because problem: RouteError, at sweep: Int) -> Action? {
    let refusal: Action?
    switch state {
    case .receiving(let framer): refusal = refuse(problem, isHead: framer.isHead, at: sweep)
    case .held(let request), .polling(let request): refusal = refuse(problem, isHead: request.isHead, at: sweep)
    case .answering(let request):
      refusal = refuse(request.isWrite ? .interrupted(by: problem) : problem, isHead: request.isHead, at: sweep)
    case .idle, .watching, .streaming, .answered, .flushing, .lingering, .aborted: refusal = nil
    case .closed: return nil
    }
    enter(.aborted, at: sweep)
    return refusal
  }

  private mutating func enter(_ new: State, at sweep: Int) {
    state = new
    since = sweep
    if !takesRequests { backlog = ByteBuffer() }
  }

  // MARK: What is due

  /// The next thing to do; nil if the connection waits for an event.
  mutating func nextAction(at sweep: Int) -> Action? {
    switch state {
    case .idle where backlog.readableBytes > 0:
      guard isWritable else { return nil }
      // Empty lines between requests are no request (RFC 9112, section 2.2).
      while let byte: UInt8 = backlog.peekInteger(), byte == 0x0D || byte == 0x0A {
        backlog.moveReaderIndex(forwardBy: 1)
      }
      if backlog.readableBytes > 0 { enter(.receiving(RequestFramer()), at: sweep) }
      return nextAction(at: sweep)
    // A new connection's request is on its way, perhaps behind a TLS handshake, and a client cannot repeat a write.
    case .idle(let isNew): return input == .closed || server == .finishing && !isNew ? flush(at: sweep) : read()
    case .receiving(let framer): return receive(framer, at: sweep)
    case .answered: return flush(at: sweep)
    // While a response is pending we read only to notice that the client has gone.
    case .held, .answering, .polling, .watching, .streaming, .flushing: return read()
    case .lingering where input != .closed: return read()
    case .lingering, .aborted:
      enter(.closed, at: sweep)
      return .close
    case .closed: return nil
    }
  }

  private mutating func receive(_ framer: RequestFramer, at sweep: Int) -> Action? {
    var framer = framer
    if let piece = framer.piece(from: &backlog) {
      // Letting go of an empty buffer lets NIO reuse it.
      if backlog.readableBytes == 0 { backlog = ByteBuffer() }
      state = .receiving(framer)
      return .decode(piece)
    }
    guard framer.room > 0 else {
      return refuse(
        framer.summary == nil ? RouteError(.headerOverflow) : .bodyTooLong, isHead: framer.isHead, at: sweep)
    }
    guard input != .closed else { return flush(at: sweep) }
    guard framer.summary?.awaitsContinue == true else { return read() }
    framer.summary?.awaitsContinue = false
    state = .receiving(framer)
    return .sendContinue
  }

  private mutating func read() -> Action? {
    guard input == .paused, backlog.readableBytes == 0 else { return nil }
    input = .reading
    return .read
  }

  private mutating func flush(at sweep: Int) -> Action {
    enter(.flushing, at: sweep)
    return .flush
  }

  // MARK: Timeouts

  func activity(at sweep: Int) -> Activity {
    switch state {
    case .lingering, .aborted, .closed: .answered(since: since)
    case .answered, .flushing: .blocked(since: since)
    case _ where !isWritable: .blocked(since: since)
    case .idle(let isNew): isNew && sweep - since <= 1 ? .unfinished(since: since) : .idle(since: since)
    case .receiving: .unfinished(since: since)
    case .held, .answering, .polling, .watching, .streaming: .busy(since: since)
    }
  }

  private mutating func enforceTimeouts(at sweep: Int) -> Action? {
    switch (activity(at: sweep), state) {
    case (_, .closed), (.busy, _): break
    case (.unfinished, _):
      if sweep - since >= HTTPLimits.requestSeconds { return handle(.requestFailed(.tooSlow), at: sweep) }
    case (.answered, _): if sweep - since >= HTTPLimits.lingerSeconds { enter(.aborted, at: sweep) }
    case (.blocked, _): if sweep - since >= HTTPLimits.blockedSeconds { enter(.aborted, at: sweep) }
    case (.idle, _): if sweep - since >= HTTPLimits.idleSeconds { enter(.aborted, at: sweep) }
    }
    return nil
  }
}

/// How a response goes onto its connection.
struct ResponseFraming: Equatable {
  /// Whether the body is sent. The response to HEAD only describes it.
  var hasBody: Bool
  /// Whether the connection ends with this response.
  var isLast: Bool
  var isChunked = false
  /// Whether to say that the connection stays, which an HTTP/1.0 client does not assume.
  var confirmsKeepAlive = false
}
