// The logic of a connection, without I/O: events in, actions out. `HTTPConnection` carries the actions out.
//
// A connection decodes one request at a time, and stops reading while bytes of the next one are buffered. So each
// request has a deadline, responses keep their order, and a client that pipelines without reading costs little memory.
//
// Rejected: NIO's pipelining handler, which cannot take a response as bytes and does not notice that a watcher has
// gone. Also rejected: an idle timeout, which a slow client resets with each byte that it sends.
//
// Time is counted in sweeps: `ConnectionTable` sweeps over all connections once a second, so a request needs no timer.
// A long poll or a stream of events needs no task: the `Broadcaster` visits it after each change and each sweep.

import NIOCore
import NIOHTTP1

/// The progress of a server's shutdown. Each phase includes those before it.
enum ServerPhase: Comparable, CaseIterable {
  case serving
  /// Every response closes its connection.
  case draining
  /// Streams and long polls end, and no new connection is made.
  case stopping
  /// Requests in flight have had time to arrive. Idle connections now close, except those that await their first
  /// request. A listener closes once its accept queue is empty.
  case finishing
}

struct ConnectionStateMachine {
  enum State {
    /// Between two requests, or before the first. Can move to: receiving, responded.
    case idle(isNew: Bool)
    /// A request has begun to arrive. Can move to: held, responding, responded.
    case receiving(RequestFramer)
    /// A write waits until the loop has read all ready sockets (the end of its "turn"), so that writes start in
    /// batches. If the process has just stalled, the write waits longer (see `turnEnded`). Can move to: responding,
    /// responded.
    case held(RequestSummary)
    /// The routes have the request. Can move to: idle, polling, watching, responded.
    case responding(RequestSummary)
    /// A long poll waits for a change. Can move to: responding.
    case polling(RequestSummary)
    /// The head of a stream of events is sent. `heartbeat` is the sweep at which the next heartbeat is due. Can move
    /// to: idle, responded.
    case watching(ResponseFraming, heartbeat: Int)
    /// The last response is written, and further input is thrown away. Can move to: flushing.
    case responded
    /// The last response is on its way to the kernel. Can move to: lingering.
    case flushing
    /// Our side is closed, and the client has time to read and to close its own. Can move to: closed.
    case lingering
    /// The connection must close at once. Any state can move here. Can move to: closed.
    case aborted
    case closed
  }

  /// How the body of a response is produced.
  enum Body {
    case whole
    /// Server-sent events, which are sent when the `Broadcaster` visits.
    case events
  }

  enum Event {
    /// The socket is registered. We must not ask for a read before this event, even after a sweep, because NIO would
    /// ignore the call.
    case activated
    case received(ByteBuffer)
    case readCompleted
    /// The client has closed its sending side, or the whole connection: we cannot tell which.
    case inputClosed
    case writabilityChanged(Bool)
    case headDecoded(RequestSummary)
    case requestDecoded
    /// It is time for a held write to start. `mayBeStale` means that the process has just stalled, so the client may
    /// have sent the write long ago.
    case turnEnded(mayBeStale: Bool)
    /// The arriving request is malformed, or cannot be taken.
    indirect case requestFailed(RouteError)
    case holdEnded
    /// A long stall has ended, and the connection was open or in the accept queue by then.
    case longStallEnded
    case responseReady(Body)
    case pollBegan
    /// The broadcaster visits this watcher. `isOver` means that the wait must end: the watcher's slot is cancelled, or
    /// its long poll has a new value or has timed out.
    case visited(isOver: Bool)
    case flushed
    case serverEntered(ServerPhase)
    case swept
    /// The connection must close now. A client that waits for a response gets this error. A write that has begun gets
    /// 504 instead, because it may take effect.
    indirect case aborted(RouteError)
    case closed
  }

  /// What `HTTPConnection` must do. To "pass in" an event means to call `handle` with it.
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
    /// Make sure that the poll is visited at its deadline.
    case setTimer
    /// Leave the broadcaster, let the routes respond to the poll, and pass in `responseReady`.
    case respondToPoll
    case sendEvents(isChunked: Bool, isHeartbeatDue: Bool)
    /// Send the events that the stream still has, leave the broadcaster, and end the body.
    case endStream(isChunked: Bool)
    /// End the client's stream or long poll. A write goes on.
    case endWatch
    /// Pass in `flushed` once all that was written has reached the kernel.
    case flush
    case closeOutput
    case close
  }

  /// What a connection is doing, and since which sweep. The cases are in the order of eviction: `closing` goes first,
  /// and `busy` last.
  enum Activity: Comparable {
    /// The last response is written, and the client has not closed the connection yet.
    case closing(since: Int)
    /// The connection is between two requests.
    case idle(since: Int)
    /// A request has begun to arrive, or the first one is on its way.
    case unfinished(since: Int)
    /// The client does not read its responses.
    case blocked(since: Int)
    /// The client waits for a response.
    case busy(since: Int)

    var isBusy: Bool {
      guard case .busy = self else { return false }
      return true
    }
  }

  private enum Input {
    /// The socket is not registered yet.
    case inactive
    /// We have not asked NIO for more bytes.
    case paused
    case reading
    case closed
  }

  private(set) var state = State.idle(isNew: true)
  /// The sweep at which the state, or the writability, last changed.
  private var since: Int
  private var input = Input.inactive
  /// The bytes that the decoder has not got yet.
  private var backlog = ByteBuffer()
  private(set) var isWritable = true
  private var serverPhase = ServerPhase.serving
  /// Whether the connection is older than the end of a long stall. Its next write is then refused, however late that
  /// comes: a proxy may hide that the client has given up, and TCP may deliver a lost request minutes later.
  ///
  /// Any other response ends the connection too, so that reads renew a proxy's pool before a write needs it. Rejected:
  /// closing idle connections. One whose abandoned write is in transit looks idle, and nginx would repeat that write on
  /// a new connection, where it would be applied.
  private var predatesLongStall = false
  /// Selects the advice for a write that is interrupted.
  private let hasVoters: Bool

  init(at sweep: Int, hasVoters: Bool) {
    since = sweep
    self.hasVoters = hasVoters
  }

  // MARK: Events

  /// Takes an event, and returns the reaction, if any. Call `nextAction` afterwards. An event that does not fit the
  /// state is a late one, such as the response to a request that was aborted, and is ignored.
  mutating func handle(_ event: Event, at sweep: Int) -> Action? {
    switch event {
    case .activated:
      if input == .inactive { input = .paused }
    case .received(let bytes): appendToBacklog(bytes)
    case .readCompleted:
      if input == .reading { input = .paused }
    case .inputClosed:
      input = .closed
      return .endWatch
    case .writabilityChanged(let isWritable):
      self.isWritable = isWritable
      since = sweep
      if isWritable, case .watching = state { return .requestVisit }
    case .headDecoded(let summary): return headDecoded(summary, at: sweep)
    case .requestDecoded:
      guard case .receiving(let framer) = state, let request = framer.summary else { return nil }
      guard request.isWrite else { return start(request, at: sweep) }
      enter(.held(request), at: sweep)
      return .enqueue
    case .turnEnded(let mayBeStale): return turnEnded(mayBeStale: mayBeStale, at: sweep)
    case .requestFailed(let problem):
      if case .receiving(let framer) = state { return refuse(problem, isHead: framer.isHead, at: sweep) }
    case .holdEnded: return holdEnded(at: sweep)
    case .longStallEnded: predatesLongStall = true
    case .responseReady(let body): return respond(with: body, at: sweep)
    case .pollBegan: return beginPoll(at: sweep)
    case .visited(let isOver): return visit(isOver: isOver, at: sweep)
    case .flushed:
      guard case .flushing = state else { return nil }
      enter(.lingering, at: sweep)
      if input != .closed { return .closeOutput }
    case .serverEntered(let phase):
      serverPhase = phase
      if phase >= .stopping { return .endWatch }
    case .swept: return enforceTimeouts(at: sweep)
    case .aborted(let problem): return abort(because: problem, at: sweep)
    case .closed: enter(.closed, at: sweep)
    }
    return nil
  }

  /// Adds to the backlog, which is usually empty: we use it up before we ask for more input. The exception is a client
  /// that closes its sending side. NIO then reads all that the kernel holds, up to `HTTPLimits.receiveBuffer`.
  private mutating func appendToBacklog(_ bytes: ByteBuffer) {
    guard acceptsInput else { return }
    if backlog.readableBytes == 0 {
      backlog = bytes
    } else {
      backlog.discardReadBytes()
      backlog.writeImmutableBuffer(bytes)
    }
  }

  private var acceptsInput: Bool {
    switch state {
    case .idle, .receiving, .held, .responding, .polling, .watching: true
    case .responded, .flushing, .lingering, .aborted, .closed: false
    }
  }

  private mutating func headDecoded(_ summary: RequestSummary, at sweep: Int) -> Action? {
    guard case .receiving(var framer) = state else { return nil }
    guard !framer.isOtherProtocol else { return refuse(.otherProtocol, isHead: summary.isHead, at: sweep) }
    framer.summary = summary
    state = .receiving(framer)
    return nil
  }

  private mutating func turnEnded(mayBeStale: Bool, at sweep: Int) -> Action? {
    guard case .held(let request) = state else { return nil }
    // After a stall, the client may have given up. Its close is queued behind its request, so give the loop time to see
    // that. `holdEnded` decides.
    if mayBeStale || predatesLongStall { return .hold }
    return start(request, at: sweep)
  }

  private mutating func holdEnded(at sweep: Int) -> Action? {
    guard case .held(let request) = state else { return nil }
    let mayBeAbandoned = input == .closed || predatesLongStall
    // The refusal ends the connection, and so also drops the writes that are pipelined behind this one.
    if mayBeAbandoned { return refuse(.stalled, isHead: request.isHead, at: sweep) }
    return start(request, at: sweep)
  }

  private mutating func start(_ request: RequestSummary, at sweep: Int) -> Action {
    enter(.responding(request), at: sweep)
    return .start
  }

  private mutating func respond(with body: Body, at sweep: Int) -> Action? {
    guard case .responding(let request) = state else { return nil }
    // The response to HEAD is complete with its head, even if it describes a stream.
    let sentBody = request.isHead ? Body.whole : body
    // HTTP/1.0 has no chunks, so there a stream ends with its connection.
    let endsByClosing = sentBody != .whole && request.isHTTP10
    let isRetired = serverPhase >= .draining || predatesLongStall
    let isLast = request.isLast || endsByClosing || isRetired
    let isChunked = body != .whole && !request.isHTTP10
    let framing = ResponseFraming(
      hasBody: !request.isHead, isLast: isLast, isChunked: isChunked, confirmsKeepAlive: request.isHTTP10)
    switch sentBody {
    case .whole: endResponse(framing, at: sweep)
    case .events: enter(.watching(framing, heartbeat: sweep + HTTPLimits.heartbeatSeconds), at: sweep)
    }
    return .respond(framing)
  }

  private mutating func endResponse(_ framing: ResponseFraming, at sweep: Int) {
    if framing.isLast || serverPhase >= .draining {
      enter(.responded, at: sweep)
    } else {
      enter(.idle(isNew: false), at: sweep)
    }
  }

  private mutating func beginPoll(at sweep: Int) -> Action? {
    guard case .responding(let request) = state else { return nil }
    enter(.polling(request), at: sweep)
    return .subscribe
  }

  private mutating func visit(isOver: Bool, at sweep: Int) -> Action? {
    switch state {
    case .polling(let request) where isOver:
      enter(.responding(request), at: sweep)
      return .respondToPoll
    case .polling:
      if let timeoutAction = enforceTimeouts(at: sweep) { return timeoutAction }
      return .setTimer
    case .watching(let framing, _) where isOver:
      endResponse(framing, at: sweep)
      return .endStream(isChunked: framing.isChunked)
    // A client that does not read skips values, and gets the newest one once it has room.
    case .watching where !isWritable: return enforceTimeouts(at: sweep)
    case .watching(let framing, let heartbeat):
      // Sending an event does not postpone the heartbeat. Otherwise one write would synchronise all streams, and all
      // their heartbeats would fall into the same sweep.
      let isHeartbeatDue = sweep >= heartbeat
      if isHeartbeatDue { state = .watching(framing, heartbeat: sweep + HTTPLimits.heartbeatSeconds) }
      return .sendEvents(isChunked: framing.isChunked, isHeartbeatDue: isHeartbeatDue)
    case .idle, .receiving, .held, .responding, .responded, .flushing, .lingering, .aborted, .closed:
      return nil
    }
  }

  /// Ends the connection with an error, because we cannot tell where the next request would begin.
  private mutating func refuse(_ problem: RouteError, isHead: Bool, at sweep: Int) -> Action {
    enter(.responded, at: sweep)
    return .refuse(problem, ResponseFraming(hasBody: !isHead, isLast: true))
  }

  private mutating func abort(because problem: RouteError, at sweep: Int) -> Action? {
    let refusal: Action?
    switch state {
    case .receiving(let framer): refusal = refuse(problem, isHead: framer.isHead, at: sweep)
    case .held(let request), .polling(let request): refusal = refuse(problem, isHead: request.isHead, at: sweep)
    case .responding(let request):
      let error = request.isWrite ? RouteError.interrupted(by: problem, hasVoters: hasVoters) : problem
      refusal = refuse(error, isHead: request.isHead, at: sweep)
    case .idle, .watching, .responded, .flushing, .lingering, .aborted: refusal = nil
    case .closed: return nil
    }
    enter(.aborted, at: sweep)
    return refusal
  }

  private mutating func enter(_ new: State, at sweep: Int) {
    state = new
    since = sweep
    if !acceptsInput { backlog = ByteBuffer() }
  }

  // MARK: The next action

  /// The next thing to do; nil if the connection waits for an event.
  mutating func nextAction(at sweep: Int) -> Action? {
    switch state {
    case .idle where backlog.readableBytes > 0:
      guard isWritable else { return nil }
      // Empty lines between requests are ignored (RFC 9112, section 2.2).
      while let byte: UInt8 = backlog.peekInteger(), byte.isLineBreak {
        backlog.moveReaderIndex(forwardBy: 1)
      }
      if backlog.readableBytes > 0 { enter(.receiving(RequestFramer()), at: sweep) }
      return nextAction(at: sweep)
    case .idle(let isNew):
      if input == .closed { return beginClosing(at: sweep) }
      // A shutdown leaves a new connection open. Its first request is on its way, perhaps behind a TLS handshake, and
      // may be a write, which the client cannot safely repeat.
      if serverPhase == .finishing, !isNew { return beginClosing(at: sweep) }
      return readIfNeeded()
    case .receiving(let framer): return receive(framer, at: sweep)
    case .responded: return beginClosing(at: sweep)
    // While a response is pending we read only to notice that the client has gone.
    case .held, .responding, .polling, .watching, .flushing: return readIfNeeded()
    case .lingering where input != .closed: return readIfNeeded()
    case .lingering, .aborted:
      enter(.closed, at: sweep)
      return .close
    case .closed: return nil
    }
  }

  private mutating func receive(_ framer: RequestFramer, at sweep: Int) -> Action? {
    var framer = framer
    if let piece = framer.takePiece(from: &backlog) {
      // Letting go of an empty buffer lets NIO reuse it.
      if backlog.readableBytes == 0 { backlog = ByteBuffer() }
      state = .receiving(framer)
      return .decode(piece)
    }
    guard framer.remainingAllowance > 0 else {
      let isInHead = framer.summary == nil
      let error = isInHead ? RouteError(.headerOverflow) : .bodyTooLong
      return refuse(error, isHead: framer.isHead, at: sweep)
    }
    guard input != .closed else { return beginClosing(at: sweep) }
    guard framer.summary?.awaitsContinue == true else { return readIfNeeded() }
    framer.summary?.awaitsContinue = false
    state = .receiving(framer)
    return .sendContinue
  }

  private mutating func readIfNeeded() -> Action? {
    guard input == .paused, backlog.readableBytes == 0 else { return nil }
    input = .reading
    return .read
  }

  private mutating func beginClosing(at sweep: Int) -> Action {
    enter(.flushing, at: sweep)
    return .flush
  }

  // MARK: Timeouts

  func activity(at sweep: Int) -> Activity {
    switch state {
    case .lingering, .aborted, .closed: .closing(since: since)
    case .responded, .flushing: .blocked(since: since)
    case _ where !isWritable: .blocked(since: since)
    // The first request of a connection that has just opened is probably on its way.
    case .idle(isNew: true) where sweep - since <= 1: .unfinished(since: since)
    case .idle: .idle(since: since)
    case .receiving: .unfinished(since: since)
    case .held, .responding, .polling, .watching: .busy(since: since)
    }
  }

  private mutating func enforceTimeouts(at sweep: Int) -> Action? {
    if case .closed = state { return nil }
    let elapsedSeconds = sweep - since
    switch activity(at: sweep) {
    case .busy: break
    case .unfinished:
      if elapsedSeconds >= HTTPLimits.requestSeconds { return handle(.requestFailed(.tooSlow), at: sweep) }
    case .closing:
      if elapsedSeconds >= HTTPLimits.lingerSeconds { enter(.aborted, at: sweep) }
    case .blocked:
      if elapsedSeconds >= HTTPLimits.blockedSeconds { enter(.aborted, at: sweep) }
    case .idle:
      if elapsedSeconds >= HTTPLimits.idleSeconds { enter(.aborted, at: sweep) }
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
  /// Whether to say that the connection stays open, which an HTTP/1.0 client does not assume.
  var confirmsKeepAlive = false
}
