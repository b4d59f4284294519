// Lets the routes answer a connection's requests on the event loop, and bounds what the connection may cost.
//
// The handler takes one complete request at a time, and reads no further while another waits. So a request has a
// deadline, responses keep their order, and a client that pipelines without reading makes us hold only one read and one
// socket buffer of responses. Rejected: NIO's pipelining handler, which cannot take a response as bytes and does not
// notice that a watcher has gone; and an idle timeout, which a client resets with each byte that it drips.

import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum

/// The last handler of a connection's pipeline. Confined to its event loop.
final class HTTPConnection: ChannelInboundHandler {
  typealias InboundIn = HTTPServerRequestPart

  private enum Phase {
    /// Waits for a request, or the rest of one. Can move to: answering, closing.
    case reading
    /// Waits for the response to a request. Can move to: reading, closing.
    case answering
    /// The last response is written, and we throw away input until the client closes. Can move to: nothing.
    case closing(isFlushed: Bool)
  }

  /// A decoded request or failure that waits for its turn.
  private enum Entry {
    case request(IncomingRequest)
    indirect case failure(HTTPProblem)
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

  let client: Client
  private let meter = RequestByteInspector()
  private let table: ConnectionTable
  private var context: ChannelHandlerContext?
  private var phase = Phase.reading
  /// Whether the current request uses HTTP/1.0, and whether the connection ends with its response.
  private var isHTTP10 = false
  private var isLast = false
  private var arriving: IncomingRequest?
  private var queue = CircularBuffer<Entry>(initialCapacity: 2)
  private var knownHost = ""
  /// Whether to request the next read. Reading by hand also saves a trip through all handlers.
  private var isReadDue = false
  private var isWritable = true
  private var isFlushDue = false
  /// The buffer of the last response, which the next one reuses once it is sent.
  private var output = ByteBuffer()
  /// The promise that a stream waits for while the connection is not writable.
  private var room: EventLoopPromise<Void>?
  private var inputEnded = false
  /// Whether any complete request has arrived.
  private var isUsed = false
  /// Whether the last complete request had a body.
  private var hadBody = false
  /// Whether `advance` is running; it must not be re-entered.
  private var isAdvancing = false
  /// The sweep at which the current request began to arrive; nil between requests.
  private var requestBegan: Int?
  private var lastActive: Int

  /// The largest output buffer, in bytes, that is kept for the next response. Values and flags fit, and pages do not.
  private static let keptOutput = 1024

  init(client: Client, table: ConnectionTable) {
    self.client = client
    self.table = table
    lastActive = table.tick
  }

  /// The pipeline that ends in this handler, without TLS.
  var handlers: [any ChannelHandler] {
    var limits = NIOHTTPDecoderLimitConfiguration()
    limits.maxHeaderFieldSize = HTTPLimits.head
    limits.maxHeaderListSize = HTTPLimits.head
    limits.maxHeaderFieldCount = HTTPLimits.fieldCount
    return [meter, ByteToMessageHandler(HTTPRequestDecoder(limitConfiguration: limits)), self]
  }

  // MARK: From the client

  func handlerAdded(context: ChannelHandlerContext) {
    self.context = context
    table.add(self)
  }

  func channelActive(context: ChannelHandlerContext) {
    isReadDue = true
    readIfThereIsRoom()
  }

  func handlerRemoved(context: ChannelHandlerContext) {
    self.context = nil
    table.remove(self)
    client.cancellation.cancel()
    room.take()?.fail(ChannelError.ioOnClosedChannel)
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
    guard event as? ChannelEvent == .inputClosed else { return }
    // A client that is gone must not keep its slot, and one that has only finished sending still gets its responses.
    inputEnded = true
    client.cancellation.cancel()
    advance()
  }

  private func readIfThereIsRoom() {
    guard isReadDue, queue.isEmpty, isWritable else { return }
    // While a response is pending we read only to notice that the client has gone, and not to collect its next request.
    if case .answering = phase, requestBegan != nil, meter.takesMore { return }
    isReadDue = false
    context?.read()
  }

  private func enqueue(_ entry: Entry) {
    switch entry {
    case .request(let request):
      meter.takesMore = !request.isLast
      hadBody = request.body != nil
    // After a failure we cannot tell where the next request would begin.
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

  /// Starts queued requests, closes the connection if it is done, and resumes reading. Called after every state change.
  private func advance() {
    guard !isAdvancing, let context else { return }
    isAdvancing = true
    defer { isAdvancing = false }
    while case .reading = phase, isWritable, let entry = queue.popFirst() {
      switch entry {
      case .request(let request): start(request)
      case .failure(let problem): refuse(problem)
      }
    }
    settle(context)
    readIfThereIsRoom()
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

  private func start(_ request: IncomingRequest) {
    phase = .answering
    isHTTP10 = request.isHTTP10
    isLast = request.isLast
    guard let route = request.route else {
      let response = RouteResponse(.noSuchPath, ResponseFormat(of: request.target, request.fields))
      return answer(table.routes.finished(response, of: nil, after: .zero), isHead: request.method == .HEAD)
    }
    let request = RouteRequest(
      route, request.method, request.target,
      argumentCount: request.target.segments.count - route.specification.segments.count,
      fields: request.fields, body: request.body, client: client)
    guard request.isWrite, table.hasStalled else { return proceed(request, with: table.routes.handle(request)) }
    // After a stall, the client may have given up and written something else on another node. Then the old write would
    // come last and win. The client's close is queued behind its request, so give the loop time to see it.
    table.loop.assumeIsolated().scheduleTask(in: .milliseconds(10)) { [self] in
      guard context != nil, case .answering = phase else { return }
      if inputEnded { refuse(.stalled) } else { proceed(request, with: table.routes.handle(request)) }
      advance()
    }
  }

  private func proceed(_ request: RouteRequest, with result: ResponseOrWait) {
    switch result {
    case .ready(let response): answer(table.routes.finished(response, to: request), isHead: request.isHead)
    case .operation(let start, let next):
      start { [handle, routes = table.routes] outcome in
        handle.run { $0.resume(request, with: routes.resume(request) { () throws(HTTPProblem) in try next(outcome) }) }
      }
    case .task(let work):
      table.jobs.yield { [handle, routes = table.routes] in
        let result = await routes.resume(request, after: work)
        handle.run { $0.resume(request, with: result) }
      }
    }
  }

  private func resume(_ request: RouteRequest, with result: ResponseOrWait) {
    proceed(request, with: result)
    advance()
  }

  /// A handle to this connection, for code on other threads.
  private var handle: NIOLoopBound<HTTPConnection> { NIOLoopBound(self, eventLoop: table.loop) }

  // MARK: To the client

  private func answer(_ response: consuming RouteResponse, isHead: Bool) {
    guard case .answering = phase else { return }
    // HTTP/1.0 has no chunks, so there a stream ends with its connection.
    isLast = isLast || table.isDraining || response.stream != nil && isHTTP10
    if isLast || isHTTP10 { response.fields.add("Connection", isLast ? "close" : "keep-alive") }
    if response.stream != nil, !isHTTP10 { response.fields.add("Transfer-Encoding", "chunked") }
    send(response, isHead: isHead)
    if let stream = response.stream { begin(stream) } else { finishResponse() }
  }

  private func begin(_ stream: @escaping RouteResponse.Stream) {
    // Limit the buffers of a client that does not read to about a hundred events, and not megabytes of stale values.
    try? context?.channel.syncOptions?.setOption(.socketOption(.so_sndbuf), value: 16_384)
    try? context?.channel.syncOptions?.setOption(.writeBufferWaterMark, value: .init(low: 512, high: 1024))
    table.jobs.yield { [handle] in
      do {
        try await stream { text in try await handle.eventLoop.flatSubmit { handle.value.send(piece: text) }.get() }
        handle.run { $0.endStream() }
      } catch {
        handle.run { $0.abort() }
      }
    }
  }

  /// Sends a piece of a stream. The future succeeds once the connection has room for more.
  private func send(piece text: String) -> EventLoopFuture<Void> {
    guard context != nil else { return table.loop.makeFailedFuture(ChannelError.ioOnClosedChannel) }
    // An empty chunk would end the stream (RFC 9112, section 7.1).
    if !text.isEmpty {
      send(ByteBuffer(string: isHTTP10 ? text : "\(String(text.utf8.count, radix: 16))\r\n\(text)\r\n"))
    }
    if !isWritable { room = table.loop.makePromise() }
    return room?.futureResult ?? table.loop.makeSucceededVoidFuture()
  }

  private func endStream() {
    if !isHTTP10 { send(ByteBuffer(string: "0\r\n\r\n")) }
    finishResponse()
    advance()
  }

  func channelWritabilityChanged(context: ChannelHandlerContext) {
    isWritable = context.channel.isWritable
    lastActive = table.tick
    if isWritable { room.take()?.succeed() }
    advance()
  }

  private func send(_ response: borrowing RouteResponse, isHead: Bool) {
    table.scratch.removeAll(keepingCapacity: true)
    response.write(to: &table.scratch, isHead: isHead)
    guard table.scratch.count <= Self.keptOutput else { return send(ByteBuffer(bytes: table.scratch)) }
    output.clear()
    output.writeBytes(table.scratch)
    send(output)
  }

  private func send(_ bytes: ByteBuffer, promise: EventLoopPromise<Void>? = nil) {
    context?.write(NIOAny(bytes), promise: promise)
    if !isFlushDue { table.flushLater(self) }
    isFlushDue = true
  }

  func flush() {
    isFlushDue = false
    context?.flush()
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
    send(response, isHead: false)
    closeAfterWrites()
  }

  /// Closes our side once the last response is written. The rest closes when the client does, or after the linger time.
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
    if case .reading = phase, requestBegan != nil { refuse(.evicted) }
    abort()
  }

  /// Whether a request's head has arrived, but not yet all of its body.
  var isReceivingBody: Bool { arriving != nil }

  /// Refuses the request that is arriving, to make room for the bodies of others.
  func dropBody() {
    enqueue(.failure(.tooManyBodies))
    advance()
  }

  /// Ends the client's wait, and closes the connection after its present response.
  func drain() {
    client.cancellation.cancel()
    advance()
  }

  /// Closes at once, but first flushes a pending response, because its write has taken effect.
  func abort() {
    phase = .closing(isFlushed: false)
    flush()
    context?.close(promise: nil)
  }
}

extension NIOLoopBound<HTTPConnection> {
  /// Runs the body on the connection's loop: at once, if the caller is on that loop.
  fileprivate func run(_ body: @escaping @Sendable (HTTPConnection) -> Void) {
    if eventLoop.inEventLoop { body(value) } else { eventLoop.execute { body(value) } }
  }
}
