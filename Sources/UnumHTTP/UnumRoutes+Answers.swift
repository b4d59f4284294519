// What each route answers, once the client has been let in.

import HTTPTypes
import Hummingbird
import NIOConcurrencyHelpers
import Unum

extension UnumRoutes {
  func answer(_ call: Call) async throws(Refusal) -> Reply {
    switch call.route {
    case .get: return try await get(call)
    case .set, .add: return try await write(call)
    case .notify: return try await notify(call)
    case .watch: return try await watch(call)
    case .trace: return try trace(call)
    case .flags: return await flags(call)
    case .history: return await history(call.format)
    case .livez: return Reply(call.format, text: "alive\n", json: ["alive": true])
    case .readyz: return try readiness(call.format)
    case .members:
      let status = try await status().sortedByName
      return Reply(call.format, text: MembersText.text(status), json: JSON.Members(status, warning: warning(status)))
    case .metrics:
      let others = node.metrics + configuration.extraMetrics() + counts.metrics(watchers: room.count, of: room.limit)
      return Reply(MetricsText.render(try await status(), node.readiness, shell: others), type: MetricsText.mediaType)
    case .summary where call.wantsPage:
      let status = try await status().sortedByName
      return PageText.page(status, warning: warning(status), node.recentLines)
    case .summary where call.format == .text: return PageText.summary(node.current, hasVoters: node.hasVoters)
    case .summary, .openapi: return Reply(PageText.openapi, type: "application/json")
    }
  }

  private func status() async throws(Refusal) -> StatusSnapshot {
    await node.waitBrieflyForStart()
    guard let status = node.status() else { throw .notNow("not_ready", "This node has not started.") }
    return status
  }

  private func warning(_ status: StatusSnapshot) -> String? {
    // A node that drains is as good, or as bad, as before.
    let readiness = node.readiness == .leaving ? node.serving.map { .ready($0) } ?? .leaving : node.readiness
    return MembersText.warning(status, readiness, size: node.configuration.size)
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

  /// Brings this node as far as the client wants it. With voters nobody may supply a stamp, so a node that is behind
  /// asks them; it shows their answer by the time that it has it. Their order puts any write after all that was seen.
  /// - Returns: the voters' answer, if they were asked.
  @discardableResult
  private func catchUp(for call: Call) async throws(Refusal) -> Stamp? {
    let (seen, isLinearizable) = (try call.stamp("seen"), try call.isLinearizable())
    let timeout = try call.timeout(hasVoters: node.hasVoters)
    guard node.hasVoters || isLinearizable else {
      try await mergeSeen(call)
      return nil
    }
    guard isLinearizable || !call.route.isWrite && seen.map({ $0 > node.current }) == true else { return nil }
    return try await node.perform(AgreedOperation(.read), by: nil, within: timeout).mapError(Refusal.init).get()
  }

  /// Merges the last stamp that the client knows of, perhaps from another node. So the client never goes back in time,
  /// and its write comes after what it has seen.
  private func mergeSeen(_ call: Call) async throws(Refusal) {
    // A crawler that follows a link with HEAD must change nothing.
    guard let seen = try call.stamp("seen"), seen > node.current, call.request.method != .head else { return }
    // Another node's initial value, which this one will never hold.
    guard seen.generation > 0 else { return }
    let lacks = "This node does not hold generation \(seen.generation) yet"
    guard !rights(of: call).isDisjoint(with: [.notify, .write]) else {
      throw .notNow(
        "behind", "\(lacks), and only a client with a token for writing may supply it: try again, or ask another node.")
    }
    do {
      try await node.merge(seen, via: writer(of: call))
    } catch .aboveCeiling(let ceiling) {
      // If members hold it, this node will have it in a moment.
      throw .notNow(
        "above_ceiling",
        "\(lacks), and nobody outside the cluster may supply one above \(ceiling): try again, or leave out seen=.")
    } catch {
      throw Refusal(error)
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
  private func get(_ call: Call) async throws(Refusal) -> Reply {
    let (after, wait) = (try call.stamp("after"), try call.time("wait"))
    guard after != nil || wait == nil else {
      throw .badRequest("wait= needs after=, the stamp that you have, as in after=7.5 from the ETag of an answer.")
    }
    let agreed = try await catchUp(for: call)
    let tags = call.request.headers[.ifNoneMatch]
    if let after { return try await poll(call, after: after, for: wait ?? .zero) }
    if let known = tags.flatMap({ Stamp(text: $0) }),
      let time = call.request.headers[.prefer].flatMap(WaitTime.preferred)
    {
      return try await poll(call, after: known, for: time)
    }
    let stamp = agreed ?? node.current
    // The weak comparison of RFC 9110 (section 8.8.3.2). Our tags hold no commas.
    let isKnown = tags?.split { $0 == "," || $0.isWhitespace }.contains {
      $0 == "*" || Stamp(text: String($0)) == stamp
    }
    return isKnown == true ? value(stamp, call.format).emptied(.notModified) : value(stamp, call.format)
  }

  /// The value, once it is newer than what the client knows. If this node is behind, we withhold its value, or the
  /// client would go back in time.
  private func poll(_ call: Call, after known: Stamp, for time: Duration) async throws(Refusal) -> Reply {
    if time > .zero, call.request.method != .head, !node.current.isNews(after: known) {
      let seat = try seat(for: call)
      await seat.wait {
        let changes = node.changes(of: .value)
        seat.dismissal.whenWithdrawn { [bell = changes.bell] in bell.finish() }
        _ = await changes.wait(atMost: time) { node.current > known }
      }
    }
    let stamp = node.current
    if stamp.isNews(after: known) { return value(stamp, call.format) }
    // Caches take a 304 to a request without a condition for a fault.
    return value(known, call.format).emptied(call.request.headers.contains(.ifNoneMatch) ? .notModified : .noContent)
  }

  private func watch(_ call: Call) async throws(Refusal) -> Reply {
    var topics = Topics.value
    for (name, topic) in [("state", Topics.readiness), ("members", .members), ("log", .log)] where call[name] != nil {
      topics.insert(topic)
    }
    if call["flags"] != nil { topics.insert(.readiness) }
    let after = try call.stamp("after")
    // A browser that reconnects says in this field how far it got, and repeats the target unchanged. A provider
    // shows whatever this node holds, so it must hear of each change even if the cluster has started over.
    let last = call["flags"] != nil ? nil : call.request.headers[.lastEventID].flatMap { Stamp(text: $0) }
    try await catchUp(for: call)
    let stream = EventStream(
      node: node, members: members, topics: topics, isForFlags: call["flags"] != nil, seen: last ?? after)
    var reply = tagged(Reply(type: EventStream.mediaType), with: nil)
    reply.fields.append((.buffering, "no"))
    guard call.request.method != .head else { return reply }
    let seat = try seat(for: call)
    reply.stream = { writer in try await seat.wait { try await stream.write(to: &writer, until: seat.dismissal) } }
    return reply
  }

  /// Traces show who said what to whom, so they are for the node's operators. A proxy on the node's machine connects
  /// from loopback for everybody, and usually says so.
  private func trace(_ call: Call) throws(Refusal) -> Reply {
    let isForwarded = call.request.headers.contains { field in
      ["forwarded", "via", "x-real-ip"].contains(field.name.canonicalName)
        || field.name.canonicalName.hasPrefix("x-forwarded-")
    }
    guard configuration.showsTraces || call.client.address?.isLoopback == true && !isForwarded else {
      throw Refusal(
        .forbidden, "forbidden",
        "Only this node's own machine may ask for traces, and not through a proxy; start the node with --trace-from any "
          + "(TRACE_FROM) to show them to all.")
    }
    // A minute is what people mean by "just now".
    let last = try call.time("last", longest: WaitTime.longestTrace) ?? .seconds(60)
    guard last > .zero else { throw .badRequest("last= is a time above 0, as in 60s.") }
    do {
      return TraceText.reply(try node.trace(last: last, about: call["about"]), about: call["about"], call.format)
    } catch {
      switch error {
      case .busy:
        throw .notNow("busy", "This node is making another trace; try again in a second.", status: .tooManyRequests)
      case .off:
        throw Refusal(
          .serviceUnavailable, "off", "This node records nothing: it runs with --trace-memory 0 (TRACE_MEMORY).")
      }
    }
  }
}

// MARK: Writing

extension UnumRoutes {
  private func write(_ call: Call) async throws(Refusal) -> Reply {
    let (write, copies) = (try await call.write(hasVoters: node.hasVoters), try call.copies())
    let timeout = try call.timeout(hasVoters: node.hasVoters)
    // The node checks this too, but by then `seen=` would be merged.
    guard copies != .majority || node.knowsMajority else { throw Refusal(.noSize) }
    let seat = copies == nil ? nil : try seat(for: call)
    try await catchUp(for: call)
    let writer = History.Source.client(writer(of: call))
    guard let copies, let seat else {
      return written(await node.perform(write, by: writer, within: timeout), call.format)
    }
    return await seat.wait {
      switch await node.perform(
        write, by: writer, waitFor: copies, timeout: timeout ?? WaitTime.usual, until: seat.dismissal)
      {
      case .success(let copied): receipt(copied, call.format)
      case .failure(let failure): written(.failure(failure), call.format)
      }
    }
  }

  /// The value, as for any write, or an error that says why we cannot confirm it. In JSON it is the receipt either way.
  private func receipt(_ receipt: Receipt, _ format: Format) -> Reply {
    guard var refusal = WriteError(receipt).map(Refusal.init) else {
      return tagged(Reply(format, text: String(receipt.stamp.value), json: receipt), with: receipt.stamp)
    }
    refusal.receipt = receipt
    return tagged(Reply(refusal, format), with: receipt.stamp)
  }

  /// The answer is empty: only then can the original's clients reuse a connection.
  private func notify(_ call: Call) async throws(Refusal) -> Reply {
    let (stamp, lineage, notifier) = try call.notify()
    do {
      try await node.merge(stamp, lineage, from: notifier, via: writer(of: call))
      return Reply()
    } catch .aboveCeiling(let ceiling) {
      throw Refusal(
        .badRequest, "above_ceiling",
        "Generation \(stamp.generation) is above \(ceiling), the highest that anybody may supply now: the clock in "
          + "microseconds since 1970, plus a day.")
    } catch {
      throw Refusal(error)
    }
  }
}
