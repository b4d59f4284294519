// One client's connection: requests one after another, and answers in the same order.
//
// The next request waits until the one before it is answered. So pipelined answers need no reordering, a GET after a
// SET sees that write, and a client that pipelines without reading makes us hold only one read buffer and one socket's
// worth of answers. Rejected: a queue of answers that complete in any order, in which a request is answered before the
// ones in front of it have run; and NIO's pipelining handler, which cannot take prebuilt bytes.

import NIOCore
import NIOHTTP1
import UnumCore

/// The state of one connection. Used only on its loop.
final class HTTPConnection: TurnTaker {
  let limits: HTTPLimits
  let (backend, counts, table): (any Backend, RequestCounts, ConnectionTable)
  /// The table's own objects, kept close because each request needs both.
  private let (clock, prepared): (SweepClock, PreparedAnswer)
  let reader: RequestReader
  let output = ConnectionOutput()
  private(set) var context: ChannelHandlerContext?
  /// Which limit the connection counts against, and so what the client may ask for.
  private(set) var admission = RequestCounts.Admission.dropped
  /// Its place in the table, while it has one.
  private(set) var place: (number: Int, client: ConnectionTable.Client)?
  private(set) var phase = ConnectionPhase.reading

  /// The client has sent everything that it will.
  private(set) var inputEnded = false
  /// The next read has not been requested yet.
  private var isReadDue = false
  /// `advance` is running, so code that it calls need not call it.
  private var isAdvancing = false
  /// The input may hold complete requests that have not been handled yet.
  private var hasMore = false
  /// The turn is over, and the connection waits for the next one.
  private(set) var isResting = false

  /// When the current request was complete.
  private var asked = NIODeadline.distantPast
  /// The sweep at which the current request began to arrive; nil between requests.
  private var requestBegan: Int?
  /// The sweep after which something last happened.
  private var lastMoved = 0

  /// - Parameter usesFastPath: whether to recognise some requests by their bytes. That changes only how fast the
  ///   answers are, which tests check by turning it off.
  init(
    backend: any Backend, limits: HTTPLimits, browsers: BrowserRules, counts: RequestCounts, table: ConnectionTable,
    usesFastPath: Bool = true
  ) {
    (self.backend, self.counts, self.table, self.limits) = (backend, counts, table, limits)
    (clock, prepared) = (table.clock, table.prepared)
    reader = RequestReader(
      limits: limits, cluster: backend.cluster, browsers: browsers, access: table.access, usesFastPath: usesFastPath)
  }

  /// Completes when the channel is closed.
  var closed: EventLoopFuture<Void>? { context?.channel.closeFuture }

  // MARK: What the channel says

  func opened(_ context: ChannelHandlerContext) {
    lastMoved = clock.tick
    admission = table.admit(counts, limits)
    guard admission != .dropped else { return context.close(promise: nil) }
    self.context = context
    place = table.add(self, from: context.remoteAddress.flatMap { Address($0) })
    output.open(context)
    if table.isDraining { drain() }
    readDidComplete()
  }

  func ended() {
    guard context != nil, let place else { return }
    context = nil
    self.place = nil
    output.close()
    if admission == .watcher { table.watchers.remove(id) }
    table.remove(self, of: place.client)
    counts.leave(admission)
  }

  func received(_ bytes: consuming ByteBuffer) {
    if case .closing = phase { return }
    lastMoved = clock.tick
    reader.takeIn(bytes)
    advance()
  }

  /// Everything from one read has been received.
  func readDidComplete() {
    isReadDue = true
    settle()
  }

  func inputDidEnd() {
    inputEnded = true
    settle()
  }

  func writabilityChanged() {
    lastMoved = clock.tick
    if let context { output.writabilityChanged(context) }
    // Ignore a change that our own writing caused, or a turn would go on for megabytes while the kernel takes answers.
    guard !output.isFlushing, !isAdvancing else { return }
    if output.isWritable { table.watchers.catchUp(id, backend) }
    advance()
    settle()
  }

  // MARK: What the decoder says

  func didDecode(_ part: HTTPServerRequestPart) { reader.take(part) }

  func didFail(_ error: any Error) {
    // If the socket failed, there is nobody to tell.
    if let error = error as? HTTPParserError { reader.fail(error) } else { abort() }
  }

  // MARK: How it ends

  /// What the connection is doing, for timeouts and eviction.
  var standing: ConnectionStanding {
    // A client that awaits its turn is not idle; we are late. If a thousand clients ask for pages, that can take a
    // minute.
    if isResting { return .busy }
    let standing = phase.standing(isWritable: output.isWritable, requestBegan: requestBegan, lastMoved: lastMoved)
    return standing == .busy && admission == .watcher ? .watching(since: lastMoved) : standing
  }

  /// Another second has passed.
  func sweep() {
    switch standing.ending(at: clock.tick, limits) {
    case .silent: abort()
    case .explained: refuse(limits.tooSlow)
    case nil: break
    }
  }

  /// Closes at once, to make room for another connection. A client in the middle of a request learns why.
  func evict() {
    guard let context else { return }
    if case .unfinished = standing { refuse(limits.tooManyConnections) }
    ended()
    context.close(promise: nil)
  }

  /// The server is stopping. A connection without a request ends now, the others after their answer.
  func drain() {
    stopWatching()
    if case .reading = phase, reader.isBetweenRequests { closeAfterWrites() }
  }

  /// Changes which limit the connection counts against.
  func move(to kind: RequestCounts.Admission) {
    counts.leave(admission)
    admission = kind
  }

  /// Its next turn has come.
  func resume() {
    isResting = false
    lastMoved = clock.tick
    advance()
    settle()
  }

  func abort() { context?.close(promise: nil) }

  // MARK: Requests

  /// Handles the input, request by request, until it must wait or the turn is over.
  private func advance() {
    guard !isResting else { return }
    isAdvancing = true
    defer { isAdvancing = false }
    var room = limits.requestsPerTurn
    hasMore = true
    while room > 0, case .reading = phase, let context, output.isWritable {
      guard !reader.isBetweenRequests else { return hasMore = false }
      switch reader.next(decode: { context.fireChannelRead(NIOAny($0)) }) {
      case .incomplete:
        if requestBegan == nil, !reader.isBetweenRequests { requestBegan = clock.tick }
        hasMore = false
        return
      case .fastPath(let request):
        room -= 1
        answer(request)
      case .awaitsContinue: output.write(ConnectionOutput.goOn, context)
      case .request(let request):
        // A page about all members takes as long as many plain answers.
        room = request.isPage ? 0 : room - 1
        // A guest gets no value, and never gets to a second request, which might be on the fast path.
        if request == ParsedRequest(.get, request.rights), admission != .guest { answer(.get) } else { answer(request) }
      case .failed(let httpError): refuse(httpError)
      }
    }
  }

  /// Flushes what was written, ends what must end, and resumes reading. Called after everything that may affect these.
  func settle() {
    guard let context else { return }
    output.flush(context)
    if hasMore, !isResting, reader.hasBytes, output.isWritable, case .reading = phase {
      isResting = true
      table.turns.enqueue(self, on: context.eventLoop)
    }
    // A client that is gone must not take the place of others, and one that has only finished sending can ask again.
    if inputEnded { stopWatching() }
    // Input that is not answered by now will never be complete.
    if inputEnded, !isResting, output.isWritable, case .reading = phase { closeAfterWrites() }
    if inputEnded, case .closing(isFlushed: true) = phase { abort() }
    let isReading = phase.isReading(hasBytes: reader.hasBytes, isResting: isResting, isWritable: output.isWritable)
    guard isReadDue, isReading, self.context != nil else { return }
    isReadDue = false
    context.read()
  }

  /// Answers a `GET` of the value with the prepared bytes, and any other request in the usual way.
  private func answer(_ request: FastPathRequest) {
    guard request == .get, !table.isDraining else { return answer(ParsedRequest(request)) }
    deliver(prepared.bytes(for: backend.published, commonFields: table.commonFields), .get, .ok, .keep)
  }

  private func answer(_ request: ParsedRequest) {
    guard admission != .guest || request.isProbe else { return refuse(limits.tooManyGuests, isHead: request.isHead) }
    phase = .answering(isHead: request.isHead, request.persistence)
    asked = .now()
    switch request.outcome {
    case .failure(let httpError): finish(HTTPAnswer(httpError), route: httpError.route)
    case .success(let routed) where routed.command.needed == .write && clock.hasStalled:
      LateWrites.ask(routed, knownTags: request.knownTags, of: self)
    case .success(let routed): ask(routed, knownTags: request.knownTags)
    }
  }

  /// Asks the node, which may answer at once or later, from any thread.
  func ask(_ request: RoutedRequest, knownTags: String?) {
    guard let loop = context?.eventLoop, !hold(request, knownTags: knownTags) else { return }
    let (route, withdrawal) = (request.command.route, admission == .watcher ? table.watchers.withdrawal(of: id) : nil)
    let bound = NIOLoopBound(self, eventLoop: loop)
    Responder.respond(to: request, from: backend, knownTags: knownTags, counts: counts, until: withdrawal) { answer in
      if loop.inEventLoop {
        bound.value.finish(answer, route: route)
      } else {
        loop.execute { bound.value.finish(answer, route: route) }
      }
    }
  }

  // MARK: Answers

  func finish(_ answer: HTTPAnswer, route: Route) {
    guard context != nil, case .answering(let isHead, var persistence) = phase else { return }
    lastMoved = clock.tick
    let time = admission == .watcher ? nil : Duration.microseconds((NIODeadline.now() - asked).nanoseconds / 1000)
    endWaiting()
    if table.isDraining || admission == .guest { persistence = .close }
    phase = .reading
    let bytes = answer.serialized(persistence, isHead: isHead, commonFields: table.commonFields)
    deliver(bytes, route, answer.status, persistence, after: time)
    // The input after this request has waited for its answer.
    guard !isAdvancing else { return }
    advance()
    settle()
  }

  /// Refuses input that is not a request, and closes, because nobody knows where the next request would begin.
  private func refuse(_ httpError: HTTPError, isHead: Bool = false) {
    let bytes = HTTPAnswer(httpError).serialized(.close, isHead: isHead, commonFields: table.commonFields)
    deliver(bytes, httpError.route, httpError.status, .close)
  }

  /// The only exit for answers other than streams (see `hold`): counts the answer, writes it, and closes if need be.
  /// - Parameter time: since the request was complete. The default is for answers that are quicker than reading the
  ///   clock.
  private func deliver(
    _ bytes: ByteBuffer, _ route: Route, _ status: HTTPStatus, _ persistence: Persistence, after time: Duration? = .zero
  ) {
    counts.count(route, status, after: time)
    requestBegan = nil
    if let context { output.write(bytes, context) }
    if persistence == .close { closeAfterWrites() }
  }

  /// Closes after the last answer. We close our side once it is written; the other side closes when the client does, or
  /// after a moment (see `HTTPLimits.lingerSeconds`).
  func closeAfterWrites() {
    guard let context else { return }
    phase = .closing(isFlushed: false)
    reader.clear()
    lastMoved = clock.tick
    output.afterWrites(context) { self.lastAnswerWritten() }
  }

  private func lastAnswerWritten() {
    lastMoved = clock.tick
    phase = .closing(isFlushed: true)
    if inputEnded { abort() } else { context?.close(mode: .output, promise: nil) }
  }
}
