// Lets the routes answer a connection's requests on the event loop, and bounds what the connection may cost.
//
// It takes one complete request at a time, and reads no further while another one waits. So a request has a deadline,
// responses keep their order whichever path they take, and a client that pipelines without reading makes us hold one
// read and one socket buffer of responses. Rejected: NIO's pipelining handler, which cannot take a response as bytes
// and does not notice that a watcher has gone; and an idle timeout, which a client resets with each byte that it drips.

import HTTPTypes
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import Unum

/// Sits between NIO's decoder and Hummingbird, which gets only requests that wait or stream. Confined to its event
/// loop.
final class HTTPConnection: ChannelDuplexHandler {
  typealias InboundIn = HTTPServerRequestPart
  typealias InboundOut = HTTPServerRequestPart
  typealias OutboundIn = HTTPServerResponsePart
  typealias OutboundOut = HTTPServerResponsePart

  private enum Phase {
    /// Waits for a request, or the rest of one. Can move to: answering, closing.
    case reading
    /// Waits for the response to a request. Can move to: reading, closing.
    case answering
    /// The last response is written, and we throw away input until the client closes. Can move to: nothing.
    case closing(isFlushed: Bool)
  }

  /// What the decoder has delivered, and we have not started yet.
  private enum Entry {
    case request(IncomingRequest)
    indirect case failure(HTTPProblem)
  }

  /// What a connection is doing, and the sweep at which it began that. The lowest is evicted first.
  enum Activity: Comparable {
    /// Its last response is written, and the client has not closed it yet.
    case answered(since: Int)
    /// It is between two requests.
    case idle(since: Int)
    /// A request has begun to arrive, or the first one is on its way.
    case unfinished(since: Int)
    /// The client does not read its responses.
    case blocked(since: Int)
    /// The client waits for us.
    case busy(since: Int)
  }

  let client: Client
  let meter = ByteMeter()
  private let table: ConnectionTable
  private let handover: Handover
  private var context: ChannelHandlerContext?
  /// The place in the pipeline from which bytes go straight to the socket, or to its TLS.
  private var wire: ChannelHandlerContext?
  private var phase = Phase.reading
  /// Whether the request that is being answered speaks HTTP/1.0, and whether the connection ends with its response.
  private var isHTTP10 = false
  private var isLast = false
  private var arriving: IncomingRequest?
  private var queue = CircularBuffer<Entry>(initialCapacity: 2)
  private var knownHost = ""
  /// The channel does not read by itself: we ask for each read, which also saves a trip through all handlers.
  private var isReadDue = false
  private var isWritable = true
  private var inputEnded = false
  /// Whether any request has been complete.
  private var isUsed = false
  /// Whether the last complete request had a body.
  private var hadBody = false
  /// `advance` is running, so code that it calls need not call it.
  private var isAdvancing = false
  /// The sweep at which the current request began to arrive; nil between requests.
  private var requestBegan: Int?
  /// The sweep after which something last happened.
  private var lastActive: Int

  init(client: Client, table: ConnectionTable, wire: ChannelHandlerContext, handover: Handover) {
    self.client = client
    self.table = table
    self.wire = wire
    self.handover = handover
    lastActive = table.tick
  }

  // MARK: From the client

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    table.add(self)
  }

  func channelActive(context: ChannelHandlerContext) {
    context.fireChannelActive()
    isReadDue = true
    readIfThereIsRoom()
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    self.context = nil
    wire = nil
    table.remove(self)
    client.disconnection.cancel()
    // A request that no task has taken may hold a watcher's slot.
    _ = handover.withLockedValue { $0.take() }
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    guard meter.takesMore else { return }
    do throws(HTTPProblem) {
      switch unwrapInboundIn(data) {
      case .head where meter.isOtherProtocol: throw .otherProtocol
      case .head(let head): arriving = try IncomingRequest(head, isSecure: client.isSecure, knownHost: &knownHost)
      case .body(let bytes): try add(bytes)
      case .end: if let request = arriving.take() { enqueue(.request(request)) }
      }
    } catch {
      enqueue(.failure(error))
    }
  }

  private func add(_ bytes: ByteBuffer) throws(HTTPProblem) {
    try arriving?.add(bytes)
    guard let body = arriving?.body, body.readableBytes > HTTPLimits.body else { return }
    table.charge(self, forBody: body.capacity)
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    isReadDue = true
    // After a body we cannot tell whether the same read began another request. The next read shows it.
    if meter.pending > 0 || arriving != nil || !hadBody && !meter.endsWithEmptyLine {
      requestBegan = requestBegan ?? table.tick
    }
    if meter.takesMore, meter.pending - (arriving?.body?.readableBytes ?? 0) > HTTPLimits.request {
      enqueue(.failure(arriving == nil ? HTTPProblem(.headerOverflow) : .bodyTooLong))
    }
    advance()
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) {
    if error is IOError { return context.close(promise: nil) }
    guard meter.takesMore, let error = error as? HTTPParserError, error != .invalidEOFState else { return }
    enqueue(.failure(HTTPProblem(error)))
    advance()
  }

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if event as? ChannelEvent == .inputClosed {
      // A client that is gone must not keep its slot, and one that has only finished sending still gets its responses.
      inputEnded = true
      client.disconnection.cancel()
    } else if !(event is ChannelShouldQuiesceEvent) {
      return context.fireUserInboundEventTriggered(event)
    } else {
      table.isDraining = true
    }
    advance()
  }

  private func readIfThereIsRoom() {
    guard isReadDue, queue.isEmpty, isWritable else { return }
    // While a response is pending we read only to notice that the client has gone, and not to collect its next request.
    if case .answering = phase, requestBegan != nil, meter.takesMore { return }
    isReadDue = false
    wire?.read()
  }

  private func enqueue(_ entry: Entry) {
    switch entry {
    case .request(let request):
      meter.takesMore = !request.isLast
      hadBody = request.body != nil
    // Nobody knows where the next request would begin.
    case .failure:
      meter.takesMore = false
      arriving = nil
      table.releaseBody(of: self)
    }
    queue.append(entry)
    requestBegan = nil
    lastActive = table.tick
    meter.pending = 0
    isUsed = true
  }

  // MARK: One request after another

  /// Starts queued requests, closes the connection if it is done, and resumes reading. Called after every change of
  /// state.
  private func advance() {
    guard !isAdvancing, let context else { return }
    isAdvancing = true
    defer { isAdvancing = false }
    repeat {
      while case .reading = phase, isWritable, let entry = queue.popFirst() {
        switch entry {
        case .request(let request): start(request, on: context.eventLoop)
        case .failure(let problem): refuse(problem)
        }
      }
      settle(context)
      wire?.flush()
    } while isDue
    readIfThereIsRoom()
  }

  /// Whether the next request can start, as after a flush that made room.
  private var isDue: Bool {
    if case .reading = phase { !queue.isEmpty && isWritable } else { false }
  }

  /// Closes the connection or sends `100 Continue`, if either is due once the queue is empty.
  private func settle(_ context: ChannelHandlerContext) {
    if case .closing(isFlushed: true) = phase, inputEnded { return context.close(promise: nil) }
    guard case .reading = phase, queue.isEmpty else { return }
    if inputEnded || table.isDraining && requestBegan == nil { return closeAfterWrites() }
    guard arriving?.awaitsContinue == true else { return }
    arriving?.awaitsContinue = false
    send(ByteBuffer(string: "HTTP/1.1 100 Continue\r\n\r\n"))
  }

  private func start(_ request: IncomingRequest, on loop: any EventLoop) {
    phase = .answering
    isHTTP10 = request.isHTTP10
    isLast = request.isLast
    guard let route = request.route else {
      let response = RouteResponse(.noSuchPath, Format(of: request.target, request.fields))
      return answer(table.routes.finished(response, of: nil, after: .zero), isHead: request.method == .HEAD)
    }
    let request = RouteRequest(
      route, request.method, request.target, argumentCount: request.target.segments.count - route.depth,
      fields: request.fields, body: request.body, client: client)
    guard request.route.isWrite, table.hasStalled else {
      return proceed(request, with: table.routes.handle(request), on: loop)
    }
    // The client of a write that we read late may have given up, and written something else on another node. Then the
    // old write would come last and win. Its close is queued behind its request, so give the loop time to see that.
    loop.assumeIsolated().scheduleTask(in: .milliseconds(10)) { [self] in
      guard context != nil, case .answering = phase else { return }
      if inputEnded { refuse(.stalled) } else { proceed(request, with: table.routes.handle(request), on: loop) }
      advance()
    }
  }

  private func proceed(_ request: RouteRequest, with result: RouteResult, on loop: any EventLoop) {
    switch result {
    case .ready(let response) where response.stream == nil:
      answer(table.routes.finished(response, to: request), isHead: request.isHead)
    case .callback(let start):
      let connection = NIOLoopBound(self, eventLoop: loop)
      start { step in
        guard !loop.inEventLoop else { return connection.value.resume(request, with: step, on: loop) }
        loop.execute { connection.value.resume(request, with: step, on: loop) }
      }
    case .ready, .task:
      guard let context else { return }
      handover.withLockedValue { $0 = (request, result) }
      // Hummingbird needs a request to answer, but not its content.
      context.fireChannelRead(wrapInboundOut(.head(HTTPRequestHead(version: .http1_1, method: .GET, uri: "/"))))
      context.fireChannelRead(wrapInboundOut(.end(nil)))
      context.fireChannelReadComplete()
    }
  }

  private func resume(_ request: RouteRequest, with step: RouteResult.Step, on loop: any EventLoop) {
    proceed(request, with: table.routes.resume(request, with: step), on: loop)
    advance()
  }

  // MARK: To the client

  private func answer(_ response: consuming RouteResponse, isHead: Bool) {
    guard case .answering = phase else { return }
    if let connection = connectionField(isStream: false) { response.fields.add("Connection", connection) }
    send(response.bytes(isHead: isHead))
    finishResponse()
  }

  /// Takes Hummingbird's responses, which assume HTTP/1.1 and a connection that stays open.
  func write(context: ChannelHandlerContext, data: NIOAny, promise: EventLoopPromise<Void>?) {
    guard case .answering = phase else { return promise?.fail(ChannelError.outputClosed) ?? () }
    switch unwrapOutboundIn(data) {
    case .head(var head):
      let isStream = !head.headers.contains(name: "Content-Length")
      if isStream { prepareForStream(context) }
      // This keeps the encoder from making chunks.
      if isStream, isHTTP10 { head.version = .http1_0 }
      if let connection = connectionField(isStream: isStream) {
        head.headers.add(name: "Connection", value: connection)
      }
      context.write(wrapOutboundOut(.head(head)), promise: promise)
    case .body: context.write(data, promise: promise)
    case .end:
      context.write(data, promise: promise)
      finishResponse()
    }
  }

  /// Decides whether the connection ends with the current response.
  /// - Returns: the value of its Connection field; nil if it needs none.
  private func connectionField(isStream: Bool) -> String? {
    isLast = isLast || isStream && isHTTP10 || table.isDraining
    return isLast ? "close" : isHTTP10 ? "keep-alive" : nil
  }

  func flush(context: ChannelHandlerContext) {
    context.flush()
    advance()
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    isWritable = context.channel.isWritable
    lastActive = table.tick
    context.fireChannelWritabilityChanged()
    advance()
  }

  /// Limits the buffers of a client that does not read to about a hundred events. The usual buffers would grow to
  /// megabytes of values that were replaced long ago.
  private func prepareForStream(_ context: ChannelHandlerContext) {
    try? context.channel.syncOptions?.setOption(.socketOption(.so_sndbuf), value: 16_384)
    try? context.channel.syncOptions?.setOption(.writeBufferWaterMark, value: .init(low: 512, high: 1024))
  }

  private func send(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>? = nil) {
    wire?.write(NIOAny(bytes), promise: promise)
  }

  private func finishResponse() {
    guard case .answering = phase else { return }
    phase = .reading
    lastActive = table.tick
    table.releaseBody(of: self)
    // The client could not send the rest of its next request while we did not read.
    if requestBegan != nil { requestBegan = table.tick }
    if isLast { closeAfterWrites() }
  }

  private func refuse(_ problem: HTTPProblem) {
    var response = table.routes.finished(RouteResponse(problem, .text), of: nil, after: nil)
    response.fields.add("Connection", "close")
    send(response.bytes(isHead: false))
    closeAfterWrites()
  }

  /// We close our side once the last response is written; the other side closes when the client does, or after a
  /// moment.
  private func closeAfterWrites() {
    guard let context else { return }
    phase = .closing(isFlushed: false)
    lastActive = table.tick
    meter.takesMore = false
    arriving = nil
    queue.removeAll()
    table.releaseBody(of: self)
    let written = context.eventLoop.makePromise(of: Void.self)
    written.futureResult.assumeIsolated().whenSuccess { [self] in
      phase = .closing(isFlushed: true)
      lastActive = table.tick
      self.context?.close(mode: inputEnded ? .all : .output, promise: nil)
    }
    send(ByteBuffer(), promise: written)
  }
}

// MARK: Timeouts and eviction

extension HTTPConnection {
  var activity: Activity {
    switch phase {
    case .closing(let isFlushed): isFlushed ? .answered(since: lastActive) : .blocked(since: lastActive)
    case _ where !isWritable: .blocked(since: lastActive)
    case .answering: .busy(since: lastActive)
    case .reading where !isUsed && table.tick - lastActive <= 1: .unfinished(since: requestBegan ?? lastActive)
    case .reading: requestBegan.map { .unfinished(since: $0) } ?? .idle(since: lastActive)
    }
  }

  /// Enforces the timeouts. Called once a second.
  func sweep() {
    switch activity {
    case .answered(let since): if table.tick - since >= HTTPLimits.lingerSeconds { abort() }
    case .idle(let since), .blocked(let since): if table.tick - since >= HTTPLimits.idleSeconds { abort() }
    case .unfinished(let since):
      guard table.tick - since >= HTTPLimits.requestSeconds else { return }
      refuse(.tooSlow)
      advance()
    case .busy: break
    }
  }

  /// Closes at once, to make room for another connection. A client in the middle of a request learns why.
  func evict() {
    if case .reading = phase, requestBegan != nil {
      refuse(.evicted)
      context?.flush()
    }
    abort()
  }

  /// Whether a request has its head here, and not yet all of its body.
  var isReceivingBody: Bool { arriving != nil }

  /// Refuses the request that is arriving, to make room for the bodies of others.
  func dropBody() {
    enqueue(.failure(.tooManyBodies))
    advance()
  }

  func abort() { context?.close(promise: nil) }
}
