// Joins a connection's state machine to NIO and to the routes: it turns what happens into the machine's events, and
// carries out the machine's actions.

import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum

/// The last handler of a connection's pipeline. Confined to its event loop.
final class HTTPConnection: ChannelInboundHandler {
  typealias InboundIn = HTTPServerRequestPart

  let client: Client
  /// Whether this counts as a member's connection: its last request was a posted notify, even a refused one.
  private(set) var isMember = false
  private(set) var machine: ConnectionStateMachine
  private let table: ConnectionTable
  private var context: ChannelHandlerContext?
  private let decoder: RequestDecoder = RequestDecoder()
  /// The context of `RawInputHandler`, through which we feed bytes to NIO's decoder.
  fileprivate var decoderContext: ChannelHandlerContext?
  /// The present request, from its head until its response.
  private var request: IncomingRequest?
  /// The response to that request, until it is sent.
  private var response: RouteResponse?
  /// The output buffer, which is reused from one response to the next.
  private var output = ByteBuffer()
  /// The present long poll or stream of events, while the machine is polling or watching.
  private var waiting: (longPoll: LongPoll, deadline: NIODeadline)?
  private var events: EventStream?
  /// When the last timer for a poll fires. A later poll uses that timer too, unless it needs an earlier one.
  private var timerDeadline = NIODeadline.distantPast
  private var isFlushDue = false
  /// Whether `handle` is running. An action may call `handle` again. Only the outermost call asks for further actions,
  /// so that the next request cannot begin in the middle of an action.
  private var isHandlingEvent = false

  /// The largest output buffer, in bytes, that is kept for the next response. Values and flags fit, and pages do not.
  private static let maximumReusedBufferSize = 1024
  /// How long a write is held after a stall: long enough for the loop to see which clients have closed.
  private static let holdTime: TimeAmount = .milliseconds(10)
  /// How long before its deadline a poll gets a timer: two sweeps. Cancelling a timer makes NIO search all of its
  /// timers, so we never cancel one. Instead we set it late, when most polls have ended already.
  private static let timerHorizon: TimeAmount = .seconds(2)
  /// A stream buffers little, so that a client that does not read skips values instead of getting stale ones later.
  private static let streamWaterMark = ChannelOptions.Types.WriteBufferWaterMark(low: 512, high: 1024)
  /// The cap on what one response counts towards the memory limit. Without a cap, a large cluster's `/members` response
  /// could exceed the whole limit by itself.
  private static let maximumResponseCharge = HTTPLimits.maximumLargeBodyMemory / 4

  init(client: Client, table: ConnectionTable) {
    self.client = client
    self.table = table
    machine = ConnectionStateMachine(at: table.sweepCount, hasVoters: table.routes.node.hasVoters)
  }

  /// The pipeline that ends in this handler, without TLS.
  var handlers: [any ChannelHandler] { [RawInputHandler(self), ByteToMessageHandler(decoder), self] }

  var activity: ConnectionStateMachine.Activity { machine.activity(at: table.sweepCount) }

  /// The event that makes this connection drop its large body. There is one only while a request is still arriving, or
  /// while the client is not reading a response.
  var bodyEvictionEvent: ConnectionStateMachine.Event? {
    if case .receiving = machine.state { return .requestFailed(.tooManyBodies) }
    return machine.isWritable ? nil : .aborted(.evicted)
  }

  // MARK: Events

  func handle(_ event: ConnectionStateMachine.Event) {
    let sweep = table.sweepCount
    let isNestedCall = isHandlingEvent
    isHandlingEvent = true
    if let action = machine.handle(event, at: sweep) { perform(action) }
    if isNestedCall { return }
    while let action = machine.nextAction(at: sweep) { perform(action) }
    isHandlingEvent = false
  }

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    table.add(self)
  }

  func channelActive(context: ChannelHandlerContext) {
    handle(.activated)
    if table.phase != .serving { handle(.serverEntered(table.phase)) }
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    handle(.closed)
    self.context = nil
    decoderContext = nil
    unsubscribe()
    table.remove(self)
    client.endAllWaits()
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    do throws(RouteError) {
      switch unwrapInboundIn(data) {
      case .head(let head):
        let request = try IncomingRequest(head, isSecure: client.isSecure, knownHost: &table.knownHost)
        self.request = request
        handle(.headDecoded(request.summary))
      case .body(let bytes): try appendToBody(bytes)
      case .end:
        if request?.fields["upgrade"] != nil { decoder.ignoreUpgrade() }
        handle(.requestDecoded)
      }
    } catch {
      handle(.requestFailed(error))
    }
  }

  private func appendToBody(_ bytes: ByteBuffer) throws(RouteError) {
    try request?.add(bytes)
    guard let body = request?.body else { return }
    let isLargeBody = body.readableBytes > HTTPLimits.maximumBodySize
    if isLargeBody { table.charge(self, forBody: body.capacity) }
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    if error is IOError { return context.close(promise: nil) }
    // `invalidEOFState` means that the input ended within a request, which the state machine handles by itself.
    if let error = error as? HTTPParserError, error != .invalidEOFState { handle(.requestFailed(RouteError(error))) }
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    // The client is reading the last response, so that response no longer counts towards the memory limit.
    let isBetweenRequests = request == nil
    if context.channel.isWritable, isBetweenRequests { table.releaseBody(of: self) }
    handle(.writabilityChanged(context.channel.isWritable))
  }

  /// Takes the routes' response to the present request.
  func responseReady(_ response: consuming RouteResponse) {
    let body: ConnectionStateMachine.Body = response.stream == nil ? .whole : .events
    // The action `.respond` takes the response from this property. If the request was aborted, we discard it below.
    self.response = consume response
    handle(.responseReady(body))
    self.response = nil
  }

  // MARK: Actions

  private func perform(_ action: ConnectionStateMachine.Action) {
    switch action {
    case .read: context?.read()
    case .decode(let bytes): decoderContext?.fireChannelRead(NIOAny(bytes))
    case .sendContinue: send(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n"))
    case .enqueue: table.startLater(self)
    case .hold: table.loop.assumeIsolated().scheduleTask(in: HTTPConnection.holdTime) { self.endHold() }
    case .start:
      if let request { start(request) }
    case .respond(let framing):
      if let response = response.take() { send(response, framing) }
    case .refuse(let problem, let framing): refuse(with: problem, framing)
    case .subscribe: subscribe()
    case .requestVisit: table.broadcaster.visitSoon(self)
    case .setTimer: setTimer()
    case .respondToPoll: respondToPoll()
    case .sendEvents(let isChunked, let isHeartbeatDue):
      sendEvents(isChunked: isChunked, isHeartbeatDue: isHeartbeatDue)
    case .endStream(let isChunked):
      sendEvents(isChunked: isChunked, isHeartbeatDue: false)
      unsubscribe()
      let lastChunk = "0\r\n\r\n"
      if isChunked { send(ByteBuffer(string: lastChunk)) }
    case .endWatch: client.watchCancellation.cancel()
    case .flush:
      // An empty write completes once all earlier writes have.
      let written = table.loop.makePromise(of: Void.self)
      written.futureResult.assumeIsolated().whenSuccess { self.handle(.flushed) }
      send(ByteBuffer(), promise: written)
    case .closeOutput: context?.close(mode: .output, promise: nil)
    case .close:
      // Send any response that still waits for the end of the loop's turn: it may confirm a write that took effect.
      flush()
      context?.close(promise: nil)
    }
  }

  private func endHold() {
    table.checkForStall()
    handle(.holdEnded)
  }

  private func refuse(with problem: RouteError, _ framing: ResponseFraming) {
    var format = ResponseFormat.text
    if let request { format = ResponseFormat(of: request.target, request.fields, isError: true) }
    let response = table.routes.finalize(RouteResponse(problem, format), of: request?.route, latency: nil)
    send(response, framing)
  }

  private func start(_ request: IncomingRequest) {
    guard let route = request.route else {
      let response = RouteResponse(.noSuchPath, ResponseFormat(of: request.target, request.fields, isError: true))
      return responseReady(table.routes.finalize(response, of: nil, latency: .zero))
    }
    let routeRequest = RouteRequest(
      route, request.method, request.target, argumentCount: request.argumentCount, fields: request.fields,
      body: request.body, client: client)
    if routeRequest.isPostedNotify != isMember {
      isMember.toggle()
      table.moveToOtherShare(self)
    }
    proceed(routeRequest, with: table.routes.handle(routeRequest))
  }

  /// Sends a handler's response, or starts what the handler waits for and comes back here afterwards.
  private func proceed(_ request: RouteRequest, with result: ResponseOrWait) {
    switch result {
    case .ready(let response): responseReady(table.routes.finalize(response, to: request))
    case .operation(let start, let next):
      start { [loopBoundSelf, routes = table.routes] outcome in
        loopBoundSelf.run { connection in
          let result = routes.resume(request) { () throws(RouteError) in try next(outcome) }
          connection.proceed(request, with: result)
        }
      }
    case .task(let work):
      table.jobs.yield { [loopBoundSelf, routes = table.routes] in
        let result = await routes.resume(request, after: work)
        loopBoundSelf.run { $0.proceed(request, with: result) }
      }
    case .poll(let longPoll):
      waiting = (longPoll, table.loop.now + TimeAmount(longPoll.time))
      handle(.pollBegan)
    case .events(let head, let stream):
      events = stream
      responseReady(table.routes.finalize(head, to: request))
    }
  }

  /// This connection, for code on other threads.
  private var loopBoundSelf: NIOLoopBound<HTTPConnection> { NIOLoopBound(self, eventLoop: table.loop) }

  // MARK: Output

  private func send(_ response: consuming RouteResponse, _ framing: ResponseFraming) {
    request = nil
    table.releaseBody(of: self)
    if framing.isLast {
      response.fields.add("Connection", "close")
    } else if framing.confirmsKeepAlive {
      response.fields.add("Connection", "keep-alive")
    }
    if framing.isChunked { response.fields.add("Transfer-Encoding", "chunked") }
    table.scratch.removeAll(keepingCapacity: true)
    response.write(to: &table.scratch, isHead: !framing.hasBody)
    if table.scratch.count <= HTTPConnection.maximumReusedBufferSize {
      output.clear()
      output.writeBytes(table.scratch)
      send(output)
    } else {
      let bytes = ByteBuffer(bytes: table.scratch)
      send(bytes)
      if !machine.isWritable { table.charge(self, forBody: min(bytes.capacity, Self.maximumResponseCharge)) }
    }
    guard case .watching = machine.state else { return }
    try? context?.channel.syncOptions?.setOption(.writeBufferWaterMark, value: Self.streamWaterMark)
    output = ByteBuffer()  // A stream does not use this buffer, so free it.
    subscribe()
  }

  /// Writes the bytes, and usually flushes at the end of the loop's turn. There are two exceptions. An unwritable
  /// connection is flushed at once, to make room for the next response. So is a large response, because with TLS,
  /// back-pressure counts only flushed bytes.
  private func send(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>? = nil) {
    guard let context else {
      promise?.fail(ChannelError.ioOnClosedChannel)
      return
    }
    context.write(NIOAny(bytes), promise: promise)
    let isLarge = bytes.readableBytes > HTTPConnection.maximumReusedBufferSize
    if isLarge || !machine.isWritable { return context.flush() }
    if !isFlushDue { table.flushLater(self) }
    isFlushDue = true
  }

  func flush() {
    guard isFlushDue else { return }
    isFlushDue = false
    context?.flush()
  }
}

// MARK: Long polls and streams of events

extension HTTPConnection: Watcher {
  private var slot: WatcherRegistry.Slot? { events?.slot ?? waiting?.longPoll.slot }

  func visit(at now: NIODeadline) {
    guard let slot else { return }
    var isPollOver = false
    if let waiting { isPollOver = now >= waiting.deadline || waiting.longPoll.hasUpdate(at: table.routes.node) }
    handle(.visited(isOver: isPollOver || slot.cancellation.isCancelled))
    // Flush now, and not at the end of the loop's turn. Sending is most of a visit's cost, and must count towards the
    // broadcaster's time slice.
    flush()
  }

  private func subscribe() {
    let topics = events?.topics ?? .value
    table.subscribe(self, to: topics)
    slot?.cancellation.whenCancelled { [loopBoundSelf] in
      loopBoundSelf.run { connection in connection.perform(.requestVisit) }
    }
    if topics.contains(.members) || topics.contains(.log) {
      // The initial member list and log take long to encode, so they wait for one of the broadcaster's time slices.
      perform(.requestVisit)
    } else {
      visit(at: table.loop.now)
    }
  }

  private func sendEvents(isChunked: Bool, isHeartbeatDue: Bool) {
    if let piece = events?.nextPiece(isHeartbeatDue: isHeartbeatDue) { send(piece.bytes(isChunked: isChunked)) }
    if events?.hasMore == true { perform(.requestVisit) }
  }

  private func unsubscribe() {
    guard let slot else { return }
    slot.release()
    waiting = nil
    events = nil
    table.unsubscribe(self)
  }

  private func respondToPoll() {
    guard let longPoll = waiting?.longPoll else { return }
    unsubscribe()
    proceed(longPoll.request, with: table.routes.resume(longPoll))
  }

  private func setTimer() {
    let now = table.loop.now
    guard let deadline = waiting?.deadline, deadline < now + Self.timerHorizon else { return }
    let isTimerPending = timerDeadline > now
    if isTimerPending, timerDeadline <= deadline { return }
    timerDeadline = deadline
    table.loop.assumeIsolated().scheduleTask(deadline: deadline) { [weak self] in self?.perform(.requestVisit) }
  }
}

/// The handler in front of the decoder. It gives all input to the connection, which feeds the decoder.
private final class RawInputHandler: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  private let connection: HTTPConnection

  init(_ connection: HTTPConnection) { self.connection = connection }

  func handlerAdded(context: ChannelHandlerContext) { connection.decoderContext = context }
  func channelRead(context: ChannelHandlerContext, data: NIOAny) { connection.handle(.received(unwrapInboundIn(data))) }
  func channelReadComplete(context: ChannelHandlerContext) { connection.handle(.readCompleted) }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if event as? ChannelEvent == .inputClosed { connection.handle(.inputClosed) }
  }
}

extension NIOLoopBound<HTTPConnection> {
  /// Runs the body on the connection's loop: at once, if the caller is on that loop.
  fileprivate func run(_ body: @escaping @Sendable (HTTPConnection) -> Void) {
    if eventLoop.inEventLoop {
      body(value)
    } else {
      eventLoop.execute { body(value) }
    }
  }
}
