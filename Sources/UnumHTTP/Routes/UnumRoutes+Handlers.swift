// Dispatches an authorized request to its handler. The handlers of get, set and notify are in `UnumRoutes+Value`, that
// of flags is in `UnumRoutes+Flags`, and all others are here.

import HTTPTypes
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1
import Unum
import UnumCore
import UnumText

extension UnumRoutes {
  func dispatch(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    switch request.route {
    case .get: try get(request)
    case .check: try check(request)
    case .set, .add: try write(request)
    case .notify: try notify(request)
    case .watch: try watch(request)
    case .trace: .task { [self] () async throws(RouteError) in try trace(request) }
    // Decoding a large context takes up to a millisecond.
    case .flags where request.bodySize > HTTPLimits.maximumBodySize:
      .task { [self] () async throws(RouteError) in .ready(flags(request)) }
    case .flags: .ready(flags(request))
    case .livez: .ready(RouteResponse(request.format, text: "alive\n", json: ["alive": true]))
    case .readyz: .ready(readiness(request))
    case .history: .task { [self] () async throws(RouteError) in .ready(await history(request.format)) }
    case .status: .task { [self] () async throws(RouteError) in .ready(try await status(request)) }
    case .members: try members(request)
    case .metrics: .task { [self] () async throws(RouteError) in .ready(try await metrics()) }
    case .summary where request.wantsPage: report { [self] status in PageText.page(status, node.recentLines) }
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

  private func members(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let showsAll = try request.isOn("all")
    return report { [self] status in
      response(with: status, request.format) { status in MembersText.text(status, showsAll: showsAll) }
    }
  }

  /// The OpenAPI document. Its server URL is the prefix under which the routes are mounted.
  private func openAPI(under prefix: String) -> RouteResponse {
    var text = PageText.openapi
    if !prefix.isEmpty {
      let rootURL = #""url": "/""#
      let mountedURL = #""url": "# + JSON.text(prefix)
      text.replace(rootURL, with: mountedURL, maxReplacements: 1)
    }
    return RouteResponse(text, type: "application/json")
  }

  private func summary(of stamp: Stamp?) -> RouteResponse {
    PageText.summary(stamp, timeLeft: stamp.flatMap(node.timeLeft(of:)), hasVoters: node.hasVoters)
  }

  /// Handles `/status`. It takes no watcher's slot, because operators need it most when a node is full.
  private func status(_ request: RouteRequest) async throws(RouteError) -> RouteResponse {
    guard let status = await pollMembers(until: request.client.writeCancellation) else {
      throw .retryable("not_ready", "This node has not started, or is stopping. Ask another node.")
    }
    return response(with: status, request.format) { StatusText.text($0) + "\n" }
  }

  /// Asks all members for their status; nil if cancelled. In a large cluster this takes longer than a shutdown may
  /// wait.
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
    let serverMetrics = configuration.extraMetrics() + counts.metrics(watchers: watchers.count, of: watchers.limit)
    return RouteResponse(MetricsText.render(node.metrics + serverMetrics), type: MetricsText.mediaType)
  }

  private func history(_ format: ResponseFormat) async -> RouteResponse {
    await node.waitBrieflyForStart()
    let history = NodeHistory(
      address: node.address?.description ?? "", httpsPort: securePort.withLockedValue { $0 }, entries: node.history)
    return RouteResponse(format, text: HistoryEntry.table(history.entries), json: history)
  }

  /// Handles `/readyz`. Anybody may ask, but only a client that may read learns the cluster's name, by which
  /// clients choose their nodes.
  private func readiness(_ request: RouteRequest) -> RouteResponse {
    let state = node.detailedReadiness
    let format = request.format
    var reason = node.configuration.message(state.description, about: state.settings)
    if let sendingProblem = node.sendingProblem { reason += "; \(sendingProblem)" }

    var response: RouteResponse
    if state.isReady {
      response = RouteResponse(format, text: "ready: \(reason)\n", json: JSON.Ready(reason: reason))
    } else {
      let detail = format == .text ? "not ready: \(reason)" : "Not ready: \(reason)."
      response = RouteResponse(RouteError(.serviceUnavailable, "not_ready", detail), format)
    }
    if allows(.read, in: request) { response.fields.add(clusterField) }
    return response
  }

  /// Handles `/check`, for probes and proxies. The response omits the value, because a proxy may pass it on.
  private func check(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let isExpected = try request.expectation()
    let status = try request.parameter("else", is: "a status from 400 to 499, or 503", Self.checkFailureStatus)
    return try withCurrentStamp { stamp throws(RouteError) in
      guard isExpected(stamp.value) else {
        throw RouteError(
          status ?? .serviceUnavailable, "check_failed", "The value is not the one that was checked for.")
      }
      return .ready(RouteResponse(request.format, text: "ok\n", json: ["ok": true]))
    }
  }

  /// Parses the status that the client wants for a failed check.
  private static func checkFailureStatus(_ text: String) -> HTTPResponse.Status? {
    guard let code = Int(countText: text) else { return nil }
    guard (400..<500).contains(code) || code == 503 else { return nil }
    return HTTPResponse.Status(code: code, reasonPhrase: "Check Failed")
  }

  /// Handles `/watch`, a stream of server-sent events.
  private func watch(_ request: RouteRequest) throws(RouteError) -> ResponseOrWait {
    let position = try initialPosition(for: request)
    return try catchUp(for: request) { [self] _ throws(RouteError) in
      var response = RouteResponse(type: EventStream.mediaType)
      response.fields.add(clusterField)
      // This keeps nginx from buffering the stream.
      response.fields.add("X-Accel-Buffering", "no")
      // A placeholder, which makes the head omit Content-Length. The `EventStream` below supplies the body.
      response.stream = { _ in }
      guard !request.isHead else { return .ready(response) }
      // Remember the tokens before `takeWatcherSlot` checks them, so that no change goes unnoticed.
      let isAllowed = makeTokensUnchangedCheck()
      let slot = try takeWatcherSlot(for: request)
      return .events(response, EventStream(encoder: events, position: position, slot: slot, isAllowed: isAllowed))
    }
  }

  /// The topics that a watcher asks for, and the stamp that it has already.
  private func initialPosition(for request: RouteRequest) throws(RouteError) -> StreamPosition {
    var topics = ChangeKinds.value
    if try request.isOn("state") { topics.insert(.readiness) }
    if try request.isOn("members") { topics.insert(.members) }
    if try request.isOn("log") { topics.insert(.log) }
    let isForFlags = try request.isOn("flags")
    if isForFlags { topics.insert(.readiness) }

    var seen = try request.stamp("after")
    // A browser that reconnects repeats its old `after=`, and says in Last-Event-ID how far it got. That field is
    // ignored for a flag provider, which must hear of each change even if the cluster has started over.
    if !isForFlags, let lastEventID = request.fields["last-event-id"] {
      seen = Stamp(text: lastEventID) ?? seen
    }
    return StreamPosition(topics: topics, isForFlags: isForFlags, seen: seen)
  }

  /// Handles `/trace`, by default only on the node's machine, because traces show all messages. A local proxy connects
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
        throw .retryable("busy", "This node is making another trace; try again in a second.", status: .tooManyRequests)
      case .off:
        throw RouteError(
          .serviceUnavailable, "off", "This node records nothing: it has no memory for traces.", about: [.traceMemory])
      }
    }
  }
}
