// The handler of each route. The request is already authorized.

import HTTPTypes
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import Unum
import UnumCore
import UnumText

extension UnumRoutes {
  func answer(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    switch request.route {
    case .get: try get(request)
    case .check: try check(request)
    case .set, .add: try write(request)
    case .notify: try notify(request)
    case .watch: try watch(request)
    case .trace: .task { [self] () async throws(RouteError) in try trace(request) }
    // Decoding a large context takes up to a millisecond.
    case .flags where request.body?.readableBytes ?? 0 > HTTPLimits.body:
      .task { [self] () async throws(RouteError) in .ready(flags(request)) }
    case .flags: .ready(flags(request))
    case .livez: .ready(RouteResponse(request.format, text: "alive\n", json: ["alive": true]))
    case .readyz: .ready(readiness(request))
    case .history: .task { [self] () async throws(RouteError) in .ready(await history(request.format)) }
    case .status: .task { [self] () async throws(RouteError) in .ready(try await status(request)) }
    case .members:
      report { [self, showsAll = try request.isOn("all")] in
        response(with: $0, request.format) { MembersText.text($0, showsAll: showsAll) }
      }
    case .metrics: .task { [self] () async throws(RouteError) in .ready(try await metrics()) }
    case .summary where request.wantsPage:
      report { [self] in PageText.page($0, node.recentLines) }
    case .summary where request.format == .text: .ready(summary(of: node.current))
    case .summary, .openapi: .ready(openAPI(under: request.prefix))
    }
  }

  /// Makes a response from the node's status. That is slow in a large cluster, so it runs in a task, off the loop.
  private func report(_ make: @escaping @Sendable (ClusterStatus) -> RouteResponse) -> ResponseOrWait {
    .task { [node] () async throws(RouteError) in
      await node.waitBrieflyForStart()
      guard let status = node.localStatus else { throw .notStarted }
      return .ready(make(status))
    }
  }

  private func openAPI(under prefix: String) -> RouteResponse {
    var text = PageText.openapi
    if !prefix.isEmpty { text.replace(#""url": "/""#, with: #""url": \#(JSON.text(prefix))"#, maxReplacements: 1) }
    return RouteResponse(text, type: "application/json")
  }

  private func summary(of stamp: Stamp?) -> RouteResponse {
    PageText.summary(stamp, timeLeft: stamp.flatMap(node.timeLeft(of:)), hasVoters: node.hasVoters)
  }

  /// Answers `/status`. It takes no watcher's slot, because operators need it most when a node is full.
  private func status(_ request: RouteRequest) async throws(RouteError) -> RouteResponse {
    guard let status = await pollMembers(until: request.client.writeCancellation) else {
      throw .notNow("not_ready", "This node has not started, or is stopping. Ask another node.")
    }
    return response(with: status, request.format) { StatusText.text($0) + "\n" }
  }

  /// Waits for a round of asking the members, which in a large cluster takes longer than a stop may; nil if cancelled.
  private func pollMembers(until cancellation: RequestCancellation) async -> ClusterStatus? {
    let (results, sink) = AsyncStream.makeStream(of: ClusterStatus?.self)
    cancellation.whenCancelled { sink.finish() }
    return await withTaskGroup(of: Void.self) { [node] tasks in
      tasks.addTask { sink.yield(try? await node.status()) }
      defer { tasks.cancelAll() }
      for await result in results { return result }
      return nil
    }
  }

  private func response(with status: ClusterStatus, _ format: ResponseFormat, text: (ClusterStatus) -> String)
    -> RouteResponse
  {
    var status = status
    status.node.httpsPort = securePort.withLockedValue { $0 }
    var response = RouteResponse(format, text: text(status), json: JSON.Status(status: status))
    response.fields.add(clusterField)
    return response
  }

  private func metrics() async throws(RouteError) -> RouteResponse {
    await node.waitBrieflyForStart()
    guard node.hasBegun else { throw .notStarted }
    let others = configuration.extraMetrics() + counts.metrics(watchers: watchers.count, of: watchers.limit)
    return RouteResponse(MetricsText.render(node.metrics + others), type: MetricsText.mediaType)
  }

  private func history(_ format: ResponseFormat) async -> RouteResponse {
    await node.waitBrieflyForStart()
    let history = NodeHistory(
      address: node.address?.description ?? "", httpsPort: securePort.withLockedValue { $0 }, entries: node.history)
    return RouteResponse(format, text: HistoryEntry.table(history.entries), json: history)
  }

  /// Answers `/readyz`. Anybody may ask, but only a reader learns the cluster's name, by which clients choose.
  private func readiness(_ request: RouteRequest) -> RouteResponse {
    let (state, format) = (node.detailedReadiness, request.format)
    let reason =
      node.configuration.message(state.inWords, about: state.settings) + (node.sendingProblem.map { "; \($0)" } ?? "")
    let problem = format == .text ? "not ready: \(reason)" : "Not ready: \(reason)."
    var response =
      state.isReady
      ? RouteResponse(format, text: "ready: \(reason)\n", json: JSON.Ready(reason: reason))
      : RouteResponse(RouteError(.serviceUnavailable, "not_ready", problem), format)
    if allows(.read, in: request) { response.fields.add(clusterField) }
    return response
  }

  /// Submits an operation to the node, and continues with its result. It waits briefly for the node to start, because
  /// an application's services start together.
  private func ask(
    _ start: @escaping @Sendable (@escaping WriteCompletion) -> Void, then next: @escaping ResponseOrWait.Step
  )
    -> ResponseOrWait
  {
    let work = ResponseOrWait.operation(start, then: next)
    guard !node.hasBegun else { return work }
    return .task { [node] () async throws(RouteError) in
      await node.waitBrieflyForStart()
      return work
    }
  }

  /// Continues once this node is as current as the request demands (`seen=` or `linearizable`). With voters, a node that
  /// is behind does a linearizable read, after which it holds the result. Writes need no such read, because consensus
  /// orders them after every stamp that was seen.
  /// - Parameter next: gets the stamp of the linearizable read, if there was one.
  private func catchUp(
    for request: RouteRequest, then next: @escaping @Sendable (_ agreed: Stamp?) throws(RouteError) -> ResponseOrWait
  ) throws(RouteError) -> ResponseOrWait {
    // Generation 0 is another node's initial value, which this one will never hold.
    let newer = try request.stamp("seen").flatMap { $0.generation > 0 && $0 > node.heldStamp ? $0 : nil }
    let timeout = try request.timeout(hasVoters: node.hasVoters)
    if try request.isLinearizable() || node.hasVoters && newer != nil && !request.isWrite {
      return ask { [node] in
        node.submitRead(timeout: timeout, completion: $0)
      } then: { result throws(RouteError) in
        try next(result.mapError(RouteError.init).get().stamp)
      }
    }
    guard let newer, !node.hasVoters else { return try next(nil) }
    guard let slot = try? (request.isWrite ? waitingWrites : waitingReads).enter(request.client) else { throw .behind }
    return .task { [node] () async throws(RouteError) in
      let changes = node.changes(of: .value)
      slot.cancellation.whenCancelled(changes.wakeup.finish)
      let isMet = await changes.wait(atMost: WaitTime.forSeen) { node.heldStamp >= newer }
      slot.leave()
      // After a stall the client may have given up, and its write must not begin now.
      guard isMet, .sinceBoot - request.began < WaitTime.forSeen * 2 else { throw .behind }
      return try next(nil)
    }
  }

  /// Takes a watcher's slot, and authorizes again: a token revoked before we had the slot would go unnoticed.
  private func slot(for request: RouteRequest) throws(RouteError) -> WatcherRegistry.Slot {
    let slot = try watchers.enter(request.client, named: request["name"], failingAs: request["failing"])
    try authorize(request)
    return slot
  }
}

// MARK: Reading

extension UnumRoutes {
  /// Answers `/get`: at once, or when the value changes.
  private func get(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    // Most reads need none of the steps below, whose closures would double their allocations.
    if request.target.parameters.isEmpty, let stamp = node.current { return read(stamp, for: request) }
    let after = try request.stamp("after")
    let wait = try request.time("wait", in: WaitTime.withoutVoters)
    guard after != nil || wait == nil else {
      throw .badRequest("wait= needs after=, the stamp that you have, as in after=7.5 from the ETag of an answer.")
    }
    return try catchUp(for: request) { [self] agreed throws(RouteError) in
      try withStamp(agreed) { [self] stamp throws(RouteError) in
        if let after { return try poll(request, after: after, for: wait ?? .zero) }
        return read(stamp, for: request)
      }
    }
  }

  /// Continues with the linearizable read's stamp, or else the node's. A node that does not know the value yet waits as
  /// it does for a write, and then refuses: pollers would take its initial value for the cluster's.
  private func withStamp(
    _ agreed: Stamp? = nil, then next: @escaping @Sendable (Stamp) throws(RouteError) -> ResponseOrWait
  )
    throws(RouteError) -> ResponseOrWait
  {
    if let stamp = agreed ?? node.current { return try next(stamp) }
    return .task { [node] () async throws(RouteError) in
      await node.waitBrieflyForValue()
      if let stamp = node.current { return try next(stamp) }
      throw .notNow(
        "not_ready", "This node does not know the value yet: \(node.detailedReadiness.inWords). Ask another node.")
    }
  }

  private func read(_ stamp: Stamp, for request: RouteRequest) -> ResponseOrWait {
    let tags = request.fields["if-none-match"]
    // The weak comparison of RFC 9110 (section 8.8.3.2). Our tags hold no commas.
    let isKnown = tags?.split { $0 == "," || $0.isWhitespace }.contains {
      $0 == "*" || Stamp(text: String($0)) == stamp
    }
    return .ready(isKnown == true ? unchanged(after: stamp, .notModified) : value(stamp, request.format))
  }

  /// Answers `/check`, for probes and proxies. The response omits the value, because a proxy may pass it on.
  private func check(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let isExpected = try request.expectation()
    let status = try request.parameter("else", is: "a status from 400 to 499, or 503") { text in
      Int(countText: text).flatMap {
        (400..<500).contains($0) || $0 == 503 ? HTTPResponse.Status(code: $0, reasonPhrase: "Check Failed") : nil
      }
    }
    return try withStamp { stamp throws(RouteError) in
      guard isExpected(stamp.value) else {
        throw RouteError(
          status ?? .serviceUnavailable, "check_failed", "The value is not the one that was checked for.")
      }
      return .ready(RouteResponse(request.format, text: "ok\n", json: ["ok": true]))
    }
  }

  private func value(_ stamp: Stamp, _ format: ResponseFormat) -> RouteResponse {
    func make() -> RouteResponse {
      response(about: stamp) { RouteResponse(stamp, format, timeLeft: $0) }
    }
    // A timed value is not cached, because the time left differs for each client.
    guard stamp.timer == nil else { return make() }
    return prepared.response(.value(isJSON: format == .json), at: stamp, in: node.servingState, otherwise: make)
  }

  private func unchanged(after stamp: Stamp, _ status: HTTPResponse.Status) -> RouteResponse {
    response(about: stamp) { _ in RouteResponse(status: status) }
  }

  /// A long poll: answers once the stamp is newer than the client's. A node that is behind keeps waiting.
  private func poll(_ request: RouteRequest, after known: Stamp, for time: Duration) throws(RouteError)
    -> ResponseOrWait
  {
    guard time > .zero, !request.isHead, !node.heldStamp.isNews(after: known) else {
      return .ready(news(after: known, for: request))
    }
    return .poll(LongPoll(request, after: known, for: time, in: try slot(for: request)))
  }

  /// Answers a long poll whose wait has ended.
  func resume(_ poll: LongPoll) -> ResponseOrWait {
    resume(poll.request) { .ready(news(after: poll.known, for: poll.request)) }
  }

  private func news(after known: Stamp, for request: RouteRequest) -> RouteResponse {
    let stamp = node.heldStamp
    if stamp.isNews(after: known) { return value(stamp, request.format) }
    // Caches treat a 304 to an unconditional request as an error.
    return unchanged(after: known, request.fields["if-none-match"] == nil ? .noContent : .notModified)
  }

  private func watch(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    var topics = ChangeKinds.value
    for (name, topic) in [("state", ChangeKinds.readiness), ("members", .members), ("log", .log)]
    where try request.isOn(name) {
      topics.insert(topic)
    }
    let isForFlags = try request.isOn("flags")
    if isForFlags { topics.insert(.readiness) }
    let after = try request.stamp("after")
    // A browser that reconnects repeats the target unchanged, and says in this field how far it got. A flag provider
    // shows whatever this node holds, so it must hear of each change even if the cluster has started over.
    let last = isForFlags ? nil : request.fields["last-event-id"].flatMap { Stamp(text: $0) }
    let position = StreamPosition(topics: topics, isForFlags: isForFlags, seen: last ?? after)
    return try catchUp(for: request) { [self] _ throws(RouteError) in
      var response = RouteResponse(type: EventStream.mediaType)
      response.fields.add(clusterField)
      // This keeps nginx from holding back the stream.
      response.fields.add("X-Accel-Buffering", "no")
      // The head only says that the body is a stream, and so has no length.
      response.stream = { _ in }
      guard !request.isHead else { return .ready(response) }
      // Remember the tokens before `slot` checks them, so that no change goes unnoticed.
      let isAllowed = whileTokensStay()
      return .events(
        response, EventStream(encoder: events, position: position, slot: try slot(for: request), isAllowed: isAllowed))
    }
  }

  /// Answers `/trace`, by default only on the node's machine, because traces show all messages. A local proxy connects
  /// from loopback for everybody, but usually adds a header that says so.
  private func trace(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    guard configuration.showsTraces || request.isFromThisMachine else {
      throw RouteError(
        .forbidden, "forbidden",
        "Only this node's own machine may ask for traces, and not through a proxy, unless any machine is allowed to.",
        about: [.showsTraces])
    }
    // A minute is what people mean by "just now".
    let last = try request.time("last", in: WaitTime.ofTrace) ?? .seconds(60)
    do {
      let trace = try node.trace(last: last, about: request["about"])
      return .ready(TraceText.response(trace, about: request["about"], request.format))
    } catch {
      switch error {
      case .busy:
        throw .notNow("busy", "This node is making another trace; try again in a second.", status: .tooManyRequests)
      case .off:
        throw RouteError(
          .serviceUnavailable, "off", "This node records nothing: it has no memory for traces.", about: [.traceMemory])
      }
    }
  }
}

// MARK: Writing

extension UnumRoutes {
  private func write(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let write = try request.write(hasVoters: node.hasVoters)
    guard request["seen"] != nil else { return try submit(write, for: request) }
    return try catchUp(for: request) { [self] _ throws(RouteError) in try submit(write, for: request) }
  }

  /// Submits a write. If it waits for copies, its JSON response has the receipt, even in an error.
  private func submit(_ write: Write, for request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let slot = write.copies == nil ? nil : try waitingWrites.enter(request.client)
    return ask { [self] completion in
      let writer = History.Source.client(writer(of: request))
      guard let slot else { return node.submit(write, by: writer, completion: completion) }
      node.submit(write, by: writer, until: slot.cancellation, completion: completion)
    } then: { [self] result throws(RouteError) in
      slot?.leave()
      let written = try result.mapError(RouteError.init).get()
      // The token may have been revoked while the write waited, and an add or a bit change reveals the whole value.
      guard allows(.read, in: request) else {
        guard !written.shortfalls.isEmpty else { return .ready(RouteResponse()) }
        let text = Self.hiddenDetails(written.shortfalls) + "\n"
        return .ready(RouteResponse(request.format, text: text, json: ["shortfalls": written.shortfalls]))
      }
      return .ready(
        response(about: written.stamp) {
          slot == nil && written.warning == nil
            ? RouteResponse(written.stamp, request.format, timeLeft: $0)
            : RouteResponse(
              request.format, text: String(written.stamp.value) + (written.warning.map { "\n\($0)\n" } ?? ""),
              json: JSON.WithTimeLeft(written, $0))
        })
    }
  }

  /// Merges a notify. The response has no body: only then can the Go tutorial's clients reuse a connection.
  private func notify(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let (stamp, lineage, notifier) =
      try request.isEncryptedNotify
      ? request.notify(decryptedWith: node.notifyKeys, cluster: node.configuration.cluster) : request.notify()
    return ask { [self] in
      node.merge(stamp, lineage, from: notifier, via: writer(of: request), completion: $0)
    } then: { [self] result throws(RouteError) in
      guard case .failure(let error) = result else { return .ready(RouteResponse()) }
      // Hide this error from non-readers and eavesdroppers: that a stamp is ahead of the voters' hints at the value.
      if error.current != nil, request.isEncryptedNotify || !allows(.read, in: request) {
        return .ready(RouteResponse())
      }
      guard let ceiling = error.ceiling else { throw RouteError(error) }
      throw RouteError(
        .badRequest, "above_ceiling",
        "Generation \(stamp.generation) is above \(ceiling), the highest that anybody may supply now: the clock in "
          + "microseconds since 1970, plus a day.")
    }
  }
}
