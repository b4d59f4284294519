// Turns the node's decisions about commands into HTTP answers.

import UnumCore

/// Answers commands. It is pure, except for its calls to the backend.
enum Responder {
  /// Asks the node, and answers through `completion`: exactly once, on any thread, and at once unless the node delays a
  /// write.
  /// - Parameters:
  ///   - knownTags: the request's `If-None-Match`.
  ///   - counts: the counters of the answering server, which `/metrics` shows.
  ///   - withdrawal: says when the client has gone; nil if the request does not need it.
  static func respond(
    to request: RoutedRequest, from backend: any Backend, knownTags: String?, counts: RequestCounts,
    until withdrawal: Withdrawal? = nil, completion: @escaping @Sendable (HTTPAnswer) -> Void
  ) {
    if request.copies?.goal == .majority, backend.size == nil {
      return completion(ReceiptText.withoutSize(form: request.form))
    }
    guard let seen = request.seen, seen > backend.published else {
      return carryOut(request, from: backend, knownTags, counts, until: withdrawal, completion: completion)
    }
    guard request.maySupplyStamp else {
      return completion(
        HTTPAnswer(AccessRules.cannotSupply(seen, request.command.route, form: request.form)))
    }
    // The stamp's lineage is unknown until a datagram from its writer arrives.
    backend.notify(seen, .unknown, by: "client") { answer in
      let (route, form) = (request.command.route, request.form)
      if case .aboveCeiling(let ceiling) = answer { return completion(tooNew(seen, ceiling, route, form)) }
      guard case .accepted = answer else { return completion(notify(seen, answer, route: route, form: form)) }
      carryOut(request, from: backend, knownTags, counts, until: withdrawal, completion: completion)
    }
  }

  private static func carryOut(
    _ request: RoutedRequest, from backend: any Backend, _ knownTags: String?, _ counts: RequestCounts,
    until withdrawal: Withdrawal?, completion: @escaping @Sendable (HTTPAnswer) -> Void
  ) {
    let form = request.form
    switch request.command {
    case .set(let value):
      guard let wanted = request.copies else { return backend.set(value) { completion(set($0, form: form)) } }
      backend.set(value) { answer in
        guard case .accepted(let stamp) = answer else { return completion(set(answer, form: form)) }
        let withdrawal = withdrawal ?? Withdrawal()
        backend.waitForCopies(of: stamp, wanted.goal, within: wanted.time, until: withdrawal) { answer in
          // Whatever happens now, the write is done.
          guard case .copied(let receipt) = answer else { return completion(ReceiptText.unknown(stamp, form: form)) }
          completion(ReceiptText.answer(receipt, form: form))
        }
      }
    case .setBody: completion(HTTPAnswer(Routes.noValue(form: form)))
    case .notify(let stamp, let lineage, let notifier):
      backend.notify(stamp, lineage, by: notifier) { completion(notify(stamp, $0, route: .notify, form: form)) }
    case .get: completion(value(backend.published, form: form, knownTags: knownTags))
    case .poll(let after, _): completion(news(backend.published, after: after, form: form))
    case .watch:
      // A HEAD request gets just the head, and a client that arrives while the node is stopping gets an empty stream.
      completion(HTTPAnswer(status: .ok, type: HTTPAnswer.eventStream, fields: HTTPAnswer.noStore))
    case .members: completion(members(backend.status(), form: form))
    case .livez:
      completion(
        form == .text
          ? .text("alive\n", fields: HTTPAnswer.noStore) : .json("{\"alive\":true}", fields: HTTPAnswer.noStore))
    case .readyz: completion(readiness(backend.readiness, form: form))
    case .metrics:
      let shell = backend.shellMetrics() + counts.metrics
      let text = MetricsText.render(backend.status(), backend.readiness, shell: shell)
      completion(HTTPAnswer(status: .ok, type: MetricsText.mediaType, fields: HTTPAnswer.noStore, body: text))
    case .summary: completion(PageText.summary(backend.published))
    case .page: completion(PageText.page(backend.status(), backend.recentLines()))
    case .lockedPage: completion(PageText.lockedPage)
    case .openapi: completion(.json(PageText.openapi, fields: HTTPAnswer.noStore))
    case .trace(let wanted): backend.replay(wanted) { completion(TraceText.answer($0, form: form)) }
    case .options(let methods):
      completion(HTTPAnswer(status: .ok, fields: "Allow: \(methods.joined(separator: ", "))\r\n" + HTTPAnswer.noStore))
    }
  }

  /// Answers a write of this client.
  private static func set(_ answer: Answer, form: Form) -> HTTPAnswer {
    switch answer {
    case .accepted(let stamp): return .written(stamp, form: form)
    case .aboveCeiling(let ceiling):
      return HTTPAnswer(
        HTTPError(
          .unavailable,
          "The generation of a new value would be above \(ceiling), the highest that this node may write now; the limit "
            + "rises by a million each second, so try again.", route: .set, form: form, retryAfter: 1))
    case .overloaded: return overloaded(.set, form)
    case .notReady(let state): return notReady(state, .set, form)
    // A write that came before the failure may be on the disk all the same.
    case .notStored(let reason):
      return HTTPAnswer(
        HTTPError(
          .unavailable,
          "This node's disk failed (\(reason)), so it takes no writes until it is restarted. This write may still appear then. "
            + "Write to another node.", route: .set, form: form))
    case .copied: return HTTPAnswer(status: .ok)
    }
  }

  /// The answer when `seen` is above the ceiling for clients. If members hold it, this node will have it in a moment.
  private static func tooNew(_ seen: Stamp, _ ceiling: UInt64, _ route: Route, _ form: Form) -> HTTPAnswer {
    HTTPAnswer(
      HTTPError(
        .unavailable,
        "This node does not hold generation \(seen.generation) yet, and nobody outside the cluster may supply one above "
          + "\(ceiling): try again, or leave out seen=.", route: route, form: form, retryAfter: 1))
  }

  /// Answers a notify. If it was accepted, the answer is empty: only then can the original's clients reuse a
  /// connection.
  /// - Parameter route: the route that brought the stamp.
  private static func notify(_ stamp: Stamp, _ answer: Answer, route: Route, form: Form) -> HTTPAnswer {
    switch answer {
    // A notify waits neither for copies nor for a disk.
    case .accepted, .copied, .notStored: return HTTPAnswer(status: .ok)
    case .aboveCeiling(let ceiling):
      return HTTPAnswer(
        HTTPError(
          .badRequest,
          "Generation \(stamp.generation) is above \(ceiling), the highest that anybody may supply now: the clock in "
            + "microseconds since 1970, plus a day.", route: route, form: form))
    case .overloaded: return overloaded(route, form)
    case .notReady(let state): return notReady(state, route, form)
    }
  }

  private static func value(_ stamp: Stamp, form: Form, knownTags: String?) -> HTTPAnswer {
    let answer = HTTPAnswer.value(stamp, form: form)
    guard let knownTags, matches(HTTPAnswer.entityTag(stamp), knownTags) else { return answer }
    return HTTPAnswer(status: .notModified, tag: answer.tag, fields: answer.fields)
  }

  /// The value, if it is newer than what the client knows. If this node is behind, we withhold its value, or the client
  /// would go back in time.
  private static func news(_ stamp: Stamp, after known: Stamp, form: Form) -> HTTPAnswer {
    guard stamp <= known else { return .value(stamp, form: form) }
    return HTTPAnswer(status: .notModified, tag: known, fields: HTTPAnswer.value(known, form: form).fields)
  }

  /// The weak comparison of RFC 9110 (section 8.8.3.2): `W/` in front makes no difference. Our tags hold no commas.
  private static func matches(_ tag: String, _ knownTags: String) -> Bool {
    knownTags.split(separator: ",").contains { element in
      let text = element.filter { $0 != " " && $0 != "\t" }
      return text == "*" || text == tag || text == "W/" + tag
    }
  }

  private static func members(_ status: StatusSnapshot, form: Form) -> HTTPAnswer {
    switch form {
    case .text: .text(MembersText.text(status), fields: HTTPAnswer.noStore)
    case .json: .json(MembersText.json(status), fields: HTTPAnswer.noStore)
    }
  }

  private static func readiness(_ state: ReadinessState, form: Form) -> HTTPAnswer {
    let (isReady, reason) = words(for: state)
    let status: HTTPStatus = isReady ? .ok : .unavailable
    switch form {
    case .text:
      return .text("\(isReady ? "ready" : "not ready"): \(reason)\n", status: status, fields: HTTPAnswer.noStore)
    case .json:
      guard isReady else {
        return HTTPAnswer(HTTPError(status, "Not ready: \(reason).", route: .readyz, form: .json))
      }
      return .json(JSON.object([("ready", "true"), ("reason", JSON.string(reason))]), fields: HTTPAnswer.noStore)
    }
  }

  private static func words(for state: ReadinessState) -> (Bool, String) {
    switch state {
    case .starting: (false, "starting, and waiting to hear the cluster's value")
    case .unreachable(.unreachable, let member):
      (false, "member \(member) cannot reach this node at its advertised address (ADVERTISE_ADDR)")
    case .unreachable(.taken, let member):
      (false, "member \(member) finds another process at this node's advertised address (ADVERTISE_ADDR)")
    case .heldBack(let obstacle): (false, obstacle.inWords)
    case .withoutMajority(let met, let needed):
      (
        false,
        "it started without a value, and has met \(met) of the \(needed) nodes that are a majority (CLUSTER_SIZE)"
      )
    case .notStoring(let reason):
      (false, "its disk failed (\(reason)), so it takes no writes until it is restarted")
    case .leaving: (false, "leaving the cluster")
    case .ready(.synchronised): (true, "has the cluster's value")
    case .ready(.first): (true, "it is the first node, with no other to join")
    case .ready(.alone): (true, "no other member is active, so it goes on with its own copy")
    }
  }

  private static func notReady(_ state: ReadinessState, _ route: Route, _ form: Form) -> HTTPAnswer {
    HTTPAnswer(
      HTTPError(
        .unavailable,
        "Nothing was written, because this node is not ready: \(words(for: state).1). Write to another node.",
        route: route, form: form, retryAfter: 1))
  }

  private static func overloaded(_ route: Route, _ form: Form) -> HTTPAnswer {
    HTTPAnswer(
      HTTPError(
        .unavailable,
        "Too many writes already wait for this node's disk, or for the cluster's value; try again in a second.",
        route: route, form: form, retryAfter: 1))
  }
}
