// What each route answers, once the client has been let in.

import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import Unum
import UnumText

extension UnumRoutes {
  func answer(_ call: Call) throws(Refusal) -> RouteResult {
    switch call.route {
    case .get: try get(call)
    case .set, .add: try write(call)
    case .notify: try notify(call)
    case .watch: try watch(call)
    case .trace: .task { [self] () async throws(Refusal) in try trace(call) }
    // Decoding a large context takes up to a millisecond.
    case .flags where call.body?.readableBytes ?? 0 > HTTPLimits.body:
      .task { [self] () async throws(Refusal) in .ready(flags(call)) }
    case .flags: .ready(flags(call))
    case .livez: .ready(Reply(call.format, text: "alive\n", json: ["alive": true]))
    case .readyz: .ready(try readiness(call.format))
    case .history: .task { [self] () async throws(Refusal) in .ready(await history(call.format)) }
    case .members: report { [self] in memberList($0.sortedByName, call.format) }
    case .metrics: report { [self] in metrics($0) }
    case .summary where call.wantsPage:
      report { [self] in PageText.page($0.sortedByName, warning: warning($0), node.recentLines) }
    case .summary where call.format == .text: .ready(PageText.summary(node.current, hasVoters: node.hasVoters))
    case .summary, .openapi: .ready(Reply(PageText.openapi, type: "application/json"))
    }
  }

  /// An answer about the node's whole state. It takes time in proportion to the members, which no other client should
  /// have to wait for.
  private func report(_ make: @escaping @Sendable (StatusSnapshot) -> Reply) -> RouteResult {
    .task { [node] () async throws(Refusal) in
      await node.waitBrieflyForStart()
      guard let status = node.status() else { throw .notNow("not_ready", "This node has not started.") }
      return .ready(make(status))
    }
  }

  private func memberList(_ status: StatusSnapshot, _ format: Format) -> Reply {
    Reply(
      format, text: node.configuration.renameSettings(MembersText.text(status)),
      json: JSON.Members(status, warning: warning(status)))
  }

  private func metrics(_ status: StatusSnapshot) -> Reply {
    let others = configuration.extraMetrics() + counts.metrics(watchers: room.count, of: room.limit)
    return Reply(MetricsText.render(node.metrics(with: status) + others), type: MetricsText.mediaType)
  }

  private func warning(_ status: StatusSnapshot) -> String? {
    // A node that drains is as good, or as bad, as before.
    let readiness = node.readiness == .leaving ? node.serving.map { .ready($0) } ?? .leaving : node.readiness
    return MembersText.warning(status, readiness, size: node.configuration.size).map(node.configuration.renameSettings)
  }

  private func history(_ format: Format) async -> Reply {
    await node.waitBrieflyForStart()
    let history = NodeHistory(
      address: node.address?.description ?? "", httpsPort: securePort.withLockedValue { $0 }, entries: node.history)
    return Reply(format, text: HistoryEntry.table(history.entries), json: history)
  }

  private func readiness(_ format: Format) throws(Refusal) -> Reply {
    let state = node.readiness
    if state.isReady {
      return Reply(format, text: "ready: \(state.inWords)\n", json: JSON.Ready(reason: state.inWords))
    }
    throw Refusal(
      .serviceUnavailable, "not_ready", format == .text ? "not ready: \(state.inWords)" : "Not ready: \(state.inWords)."
    )
  }

  /// Gives the node some work, and goes on with its result. An application's services start together, so a request may
  /// come a moment before the node runs.
  private func ask(
    _ start: @escaping @Sendable (@escaping UnumNode.Completion) -> Void,
    then next: @escaping @Sendable (Result<WriteResult, StoreError>) throws(Refusal) -> RouteResult
  ) -> RouteResult {
    let work = RouteResult.callback { resume in start { outcome in resume { () throws(Refusal) in try next(outcome) } }
    }
    guard !node.hasBegun else { return work }
    return .task { [node] () async throws(Refusal) in
      await node.waitBrieflyForStart()
      return work
    }
  }

  /// Brings this node as far as the client wants it. With voters nobody may supply a stamp, so a node that is behind
  /// asks them; it shows their answer by the time that it has it. Their order puts any write after all that was seen.
  /// - Parameter next: gets the voters' answer, if they were asked.
  private func catchUp(
    for call: Call, then next: @escaping @Sendable (_ agreed: Stamp?) throws(Refusal) -> RouteResult
  ) throws(Refusal) -> RouteResult {
    let newer = try call.stamp("seen").flatMap { $0 > node.current ? $0 : nil }
    let timeout = try call.timeout(hasVoters: node.hasVoters)
    if try call.isLinearizable() || node.hasVoters && newer != nil && !call.route.isWrite {
      return ask { [node] in
        node.submitRead(timeout: timeout, completion: $0)
      } then: { result throws(Refusal) in
        try next(result.mapError(Refusal.init).get().stamp)
      }
    }
    // A crawler that follows a link with HEAD must change nothing. Generation 0 is another node's initial value, which
    // this one will never hold.
    guard let newer, !node.hasVoters, !call.isHead, newer.generation > 0 else { return try next(nil) }
    return try merge(seen: newer, for: call) { () throws(Refusal) in try next(nil) }
  }

  /// Merges the last stamp that the client knows of, perhaps from another node. So the client never goes back in time,
  /// and its write comes after what it has seen.
  private func merge(seen: Stamp, for call: Call, then next: @escaping RouteResult.Step) throws(Refusal) -> RouteResult
  {
    let lacks = "This node does not hold generation \(seen.generation) yet"
    guard allows(.write, in: call) || allows(.notify, in: call) else {
      throw .notNow(
        "behind", "\(lacks), and only a client with a token for writing may supply it: try again, or ask another node.")
    }
    // The stamp's lineage is unknown until a datagram from its writer arrives.
    return ask { [self] in
      node.merge(seen, .unknown, from: "client", via: writer(of: call), completion: $0)
    } then: { result throws(Refusal) in
      guard case .failure(let error) = result else { return try next() }
      guard let ceiling = error.ceiling else { throw Refusal(error) }
      // If members hold it, this node will have it in a moment.
      throw .notNow(
        "above_ceiling",
        "\(lacks), and nobody outside the cluster may supply one above \(ceiling): try again, or leave out seen=.")
    }
  }

  /// Finds a seat. The tokens may have changed since the client was let in, and nobody would send it away for that.
  private func seat(for call: Call) throws(Refusal) -> WaitingRoom.Seat {
    let seat = try room.enter(call.client, hasWritten: call.route.isWrite)
    try authorize(call)
    return seat
  }
}

// MARK: Reading

extension UnumRoutes {
  /// A read: at once, or when there is something new.
  private func get(_ call: Call) throws(Refusal) -> RouteResult {
    let after = try call.stamp("after")
    let wait = try call.time("wait")
    guard after != nil || wait == nil else {
      throw .badRequest("wait= needs after=, the stamp that you have, as in after=7.5 from the ETag of an answer.")
    }
    return try catchUp(for: call) { [self] agreed throws(Refusal) in
      if let after { return try poll(call, after: after, for: wait ?? .zero) }
      let tags = call.fields["if-none-match"]
      if let time = call.fields["prefer"].flatMap(WaitTime.preferred), let known = tags.flatMap({ Stamp(text: $0) }) {
        return try poll(call, after: known, for: time)
      }
      let stamp = agreed ?? node.current
      // The weak comparison of RFC 9110 (section 8.8.3.2). Our tags hold no commas.
      let isKnown = tags?.split { $0 == "," || $0.isWhitespace }.contains {
        $0 == "*" || Stamp(text: String($0)) == stamp
      }
      return .ready(isKnown == true ? noNews(after: stamp, .notModified) : value(stamp, call.format))
    }
  }

  /// The answer to a read. Caches may keep it, but must revalidate it before each use.
  private func value(_ stamp: Stamp, _ format: Format) -> Reply {
    prepared.reply(.value(isJSON: format == .json), at: stamp, in: node.servingState) {
      tagged(Reply(stamp, format, caching: "no-cache"), with: stamp)
    }
  }

  private func noNews(after stamp: Stamp, _ status: HTTPResponse.Status) -> Reply {
    tagged(Reply(status: status, caching: "no-cache"), with: stamp)
  }

  /// The value, once it is newer than what the client knows. If this node is behind, we withhold its value, or the
  /// client would go back in time.
  private func poll(_ call: Call, after known: Stamp, for time: Duration) throws(Refusal) -> RouteResult {
    let answer: @Sendable () -> RouteResult = { [self] in
      let stamp = node.current
      if stamp.isNews(after: known) { return .ready(value(stamp, call.format)) }
      // Caches take a 304 to a request without a condition for a fault.
      return .ready(noNews(after: known, call.fields["if-none-match"] == nil ? .noContent : .notModified))
    }
    guard time > .zero, !call.isHead, !node.current.isNews(after: known) else { return answer() }
    let seat = try seat(for: call)
    return .task { [node] () async throws(Refusal) in
      await seat.wait {
        let changes = node.changes(of: .value)
        seat.dismissal.whenWithdrawn { [bell = changes.bell] in bell.finish() }
        _ = await changes.wait(atMost: time) { node.current > known }
      }
      return answer()
    }
  }

  private func watch(_ call: Call) throws(Refusal) -> RouteResult {
    var topics = Topics.value
    for (name, topic) in [("state", Topics.readiness), ("members", .members), ("log", .log)] where call[name] != nil {
      topics.insert(topic)
    }
    if call["flags"] != nil { topics.insert(.readiness) }
    let after = try call.stamp("after")
    // A browser that reconnects says in this field how far it got, and repeats the target unchanged. A provider
    // shows whatever this node holds, so it must hear of each change even if the cluster has started over.
    let last = call["flags"] != nil ? nil : call.fields["last-event-id"].flatMap { Stamp(text: $0) }
    let stream = EventStream(
      node: node, members: members, topics: topics, isForFlags: call["flags"] != nil, seen: last ?? after)
    return try catchUp(for: call) { [self] _ throws(Refusal) in
      var reply = tagged(Reply(type: EventStream.mediaType), with: nil)
      // This keeps nginx from holding back the stream.
      reply.fields.add("X-Accel-Buffering", "no")
      guard !call.isHead else { return .ready(reply) }
      let seat = try seat(for: call)
      reply.stream = { writer in try await seat.wait { try await stream.write(to: &writer, until: seat.dismissal) } }
      return .ready(reply)
    }
  }

  /// Traces show who said what to whom, so they are for the node's operators. A proxy on the node's machine connects
  /// from loopback for everybody, and usually says so.
  private func trace(_ call: Call) throws(Refusal) -> RouteResult {
    let isForwarded = call.fields.all.contains { name, _ in
      ["forwarded", "via", "x-real-ip"].contains { name.matches($0) } || name.matches("x-forwarded-", asPrefix: true)
    }
    guard configuration.showsTraces || call.client.address?.isLoopback == true && !isForwarded else {
      throw Refusal(
        .forbidden, "forbidden",
        "Only this node's own machine may ask for traces, and not through a proxy; start the node with `showsTraces` "
          + "to show them to all.")
    }
    // A minute is what people mean by "just now".
    let last = try call.time("last", longest: WaitTime.longestTrace) ?? .seconds(60)
    guard last > .zero else { throw .badRequest("last= is a time above 0, as in 60s.") }
    do {
      let trace = try node.trace(last: last, about: call["about"])
      return .ready(TraceText.reply(trace, about: call["about"], call.format))
    } catch {
      switch error {
      case .busy:
        throw .notNow("busy", "This node is making another trace; try again in a second.", status: .tooManyRequests)
      case .off:
        throw Refusal(
          .serviceUnavailable, "off", "This node records nothing: it runs with `traceMemory` 0.")
      }
    }
  }
}

// MARK: Writing

extension UnumRoutes {
  private func write(_ call: Call) throws(Refusal) -> RouteResult {
    let write = try call.write(hasVoters: node.hasVoters)
    guard write.copies == nil else { return try writeAndWait(write, for: call) }
    return try catchUp(for: call) { [self] _ throws(Refusal) in
      ask { [self] in
        node.submit(write, by: .client(writer(of: call)), completion: $0)
      } then: { [self] result throws(Refusal) in
        let stamp = try result.mapError(Refusal.init).get().stamp
        return .ready(tagged(Reply(stamp, call.format), with: stamp))
      }
    }
  }

  /// A write that waits for copies. In JSON the answer has the receipt, also if it is an error.
  private func writeAndWait(_ write: Write, for call: Call) throws(Refusal) -> RouteResult {
    // The node checks this too, but by then `seen=` would be merged.
    guard write.copies != .majority || node.knowsMajority else { throw Refusal(.noSize) }
    let seat = try seat(for: call)
    return try catchUp(for: call) { [self] _ throws(Refusal) in
      .task { [self] () async throws(Refusal) in
        let result = await seat.wait { await node.write(write, by: .client(writer(of: call)), until: seat.dismissal) }
        let written = try result.mapError(Refusal.init).get()
        return .ready(tagged(Reply(call.format, text: String(written.stamp.value), json: written), with: written.stamp))
      }
    }
  }

  /// The answer is empty: only then can the Go tutorial's clients reuse a connection.
  private func notify(_ call: Call) throws(Refusal) -> RouteResult {
    let (stamp, lineage, notifier) = try call.notify()
    return ask { [self] in
      node.merge(stamp, lineage, from: notifier, via: writer(of: call), completion: $0)
    } then: { result throws(Refusal) in
      guard case .failure(let error) = result else { return .ready(Reply()) }
      guard let ceiling = error.ceiling else { throw Refusal(error) }
      throw Refusal(
        .badRequest, "above_ceiling",
        "Generation \(stamp.generation) is above \(ceiling), the highest that anybody may supply now: the clock in "
          + "microseconds since 1970, plus a day.")
    }
  }
}
