// What a request asks for: a pure function from method, target and Accept to a command or an error.
//
// So the whole HTTP surface is in one place, and a table can test it without a socket. Rejected: a table of handlers,
// which hides the answers behind the registrations.

import UnumCore

/// The routes.
package enum Routes {
  /// Finds what a request asks for.
  /// - Parameters:
  ///   - method: as on the request line; methods are case-sensitive.
  ///   - target: path and query, as on the request line.
  ///   - accept: all Accept fields, joined by commas.
  ///   - cluster: the name of this node's cluster.
  package static func route(
    method: String, target: String, accept: String? = nil, cluster: String = "unum"
  ) throws(HTTPError) -> RoutedRequest {
    // `OPTIONS *` asks about the server as a whole (RFC 9110, section 9.3.7).
    if method == "OPTIONS", target == "*" {
      return RoutedRequest(command: .options(Route.other.methods), form: Form(nil, accept: accept))
    }
    let parts = RequestTarget(target)
    let form = Form(parts, accept: accept)
    guard let parts, let route = Route(parts.segments) else { throw unknownPath(form: form) }
    if let other = parts.parameter("cluster", otherThan: cluster) { throw otherCluster(other, route, form) }
    guard route.methods.contains(method) else { throw wrongMethod(method, of: route, form: form) }
    if method == "OPTIONS" {
      return RoutedRequest(command: .options(isBareWrite(parts) ? bareWriting : route.methods), form: form)
    }
    let command: Command
    switch route {
    case .set: return try routeWrite(parts, method: method, form: form)
    case .notify: return try routeNotify(parts, form: form)
    case .get: return try routeRead(parts, isHead: method == "HEAD", form: form)
    case .watch:
      var news: Command.News = []
      if parts.parameter("members") != nil { news.insert(.members) }
      if parts.parameter("log") != nil { news.insert(.log) }
      command = .watch(after: try known("after", to: parts, .watch, form), news)
    case .members: command = .members
    case .livez: command = .livez
    case .readyz: command = .readyz
    case .metrics: command = .metrics
    case .summary: command = Form.isPage(parts, accept: accept) ? .page : form == .json ? .openapi : .summary
    case .openapi: command = .openapi
    case .trace: command = .trace(try trace(parts, form: form))
    case .other: throw unknownPath(form: form)
    }
    return RoutedRequest(command: command, form: form)
  }

  /// The error for a request that is meant for another cluster. It comes before any about tokens, because a notifier
  /// takes 401 as a sign that its member is alive. So anybody may get it, and it does not say what our name is.
  private static func otherCluster(_ name: String, _ route: Route, _ form: Form) -> HTTPError {
    HTTPError(
      .conflict,
      "Nothing was done: this node does not belong to the cluster \"\(ForeignText.visible(name))\"; check the address.",
      reason: "other_cluster", route: route, form: form)
  }

  private static func wrongMethod(_ method: String, of route: Route, form: Form) -> HTTPError {
    let list = route.methods.joined(separator: ", ")
    return HTTPError(
      .methodNotAllowed, "\(ForeignText.visible(method)) is not a method of \(route.path); it takes \(list).",
      route: route, form: form, allow: list)
  }

  /// The error for an unknown path. It does not repeat the target, which might contain a token.
  private static func unknownPath(form: Form) -> HTTPError {
    HTTPError(
      .notFound,
      "There is no such path here; the paths are /get, /set/<n>, /notify/<value>/<generation>, /watch, /members, /livez, "
        + "/readyz, /metrics, /trace, /openapi.json and /.", form: form)
  }

  /// Whether the target is `/set` without a value. GET cannot use that, because it has no body either.
  private static func isBareWrite(_ target: RequestTarget) -> Bool { target.segments == ["set"] }
  private static let bareWriting = ["POST", "PUT", "OPTIONS"]

  private static func routeWrite(
    _ target: RequestTarget, method: String, form: Form
  ) throws(HTTPError) -> RoutedRequest {
    if method == "GET", isBareWrite(target) {
      var httpError = noValue(form: form)
      (httpError.status, httpError.allow) = (.methodNotAllowed, bareWriting.joined(separator: ", "))
      throw httpError
    }
    let text = target.segments.dropFirst().joined(separator: "/")
    let command = text.isEmpty && method != "GET" ? Command.setBody : .set(try value(text, form: form))
    if let name = target.unknownParameter(among: ["seen", "wait", "timeout", "format", "cluster"]) {
      throw HTTPError(
        .badRequest, "Nothing was written: /set has no parameter \"\(ForeignText.visible(name))\".", route: .set,
        form: form)
    }
    let seen = try known("seen", to: target, .set, form)
    return RoutedRequest(command: command, form: form, seen: seen, copies: try CopiesWanted.of(target, form: form))
  }

  private static func routeNotify(_ target: RequestTarget, form: Form) throws(HTTPError) -> RoutedRequest {
    let stamp = try stamp(Array(target.segments.dropFirst()), form: form)
    guard target.parameter("wait") == nil else {
      throw HTTPError(
        .badRequest, "A notify waits for no copies: leave wait= out, or write with /set.", route: .notify, form: form)
    }
    // We truncate a long name instead of refusing it: a name is no reason to lose the value that comes with it.
    let notifier = ForeignText.prefix(target.parameter("notifier") ?? "", bytes: Wire.maximumName)
    return RoutedRequest(command: .notify(stamp, try lineage(target, form: form), by: notifier), form: form)
  }

  /// A read: at once, or when there is something new.
  private static func routeRead(
    _ target: RequestTarget, isHead: Bool, form: Form
  ) throws(HTTPError) -> RoutedRequest {
    // A crawler that follows a link with HEAD must change nothing.
    let seen = isHead ? nil : try known("seen", to: target, .get, form)
    guard let after = try known("after", to: target, .get, form) else {
      guard target.parameter("wait") == nil else {
        throw HTTPError(
          .badRequest,
          "wait= needs after=, the stamp that you have, as in after=7.5 from the ETag of an answer.",
          route: .get, form: form)
      }
      return RoutedRequest(command: .get, form: form, seen: seen)
    }
    let text = target.parameter("wait") ?? "0"
    guard let time = WaitTime.parse(text) else {
      throw HTTPError(
        .badRequest,
        "wait= is a time of at most \(WaitTime.longest.inWords), as in 30s or 500ms, and \"\(ForeignText.visible(text))\" is not.",
        route: .get, form: form)
    }
    return RoutedRequest(command: .poll(after: max(after, seen ?? after), for: time), form: form)
  }

  /// Which part of the past the client wants.
  private static func trace(_ target: RequestTarget, form: Form) throws(HTTPError) -> ReplayWanted {
    let about = target.parameter("about")
    guard let text = target.parameter("last") else { return ReplayWanted(last: usualTrace, about: about) }
    guard let time = WaitTime.parse(text, longest: longestTrace), time > .zero else {
      throw HTTPError(
        .badRequest,
        "last= is a time of at most \(longestTrace.inWords), as in 60s, and \"\(ForeignText.visible(text))\" is not.",
        route: .trace, form: form)
    }
    return ReplayWanted(last: time, about: about)
  }

  /// The default length of a trace: what people mean by "just now", and short enough to read.
  private static let usualTrace: Duration = .seconds(60)
  /// The longest time that a node remembers.
  private static let longestTrace: Duration = .seconds(600)

  /// A stamp that the client knows; nil if the parameter is not there.
  private static func known(
    _ name: String, to target: RequestTarget, _ route: Route, _ form: Form
  ) throws(HTTPError) -> Stamp? {
    guard let text = target.parameter(name) else { return nil }
    guard let stamp = Stamp(text: text) else {
      throw HTTPError(
        .badRequest,
        "\(name)= is <generation>.<value>, as in the ETag of an answer, and \"\(ForeignText.visible(text))\" is not.",
        route: route, form: form)
    }
    return stamp
  }

  /// The value that a client wants to write.
  static func value(_ text: String, form: Form) throws(HTTPError) -> Int64 {
    guard !text.isEmpty else { throw noValue(form: form) }
    guard let value = Int64(text) else {
      throw HTTPError(
        .badRequest, "A value is \(integer), as in /set/5, and \"\(ForeignText.visible(text))\" is not.",
        route: .set, form: form)
    }
    return value
  }

  /// The body is longer than any value.
  static func longBody(form: Form) -> HTTPError {
    HTTPError(
      .badRequest, "Nothing was written: a value is \(integer), and the body is longer than that.", route: .set,
      form: form)
  }

  /// Neither the target nor the body has a value.
  static func noValue(form: Form) -> HTTPError {
    HTTPError(
      .badRequest,
      "Nothing was written, because there is no value: give one as in /set/5, or as the body of POST /set.",
      route: .set, form: form)
  }

  private static func stamp(_ arguments: [String], form: Form) throws(HTTPError) -> Stamp {
    func refuse(_ sentence: String) -> HTTPError {
      HTTPError(.badRequest, sentence, route: .notify, form: form)
    }
    guard arguments.count == 2 else {
      throw refuse("A notify is /notify/<value>/<generation>?notifier=<name>, with exactly these two numbers.")
    }
    guard let value = Int64(arguments[0]) else {
      throw refuse("A value is \(integer), and \"\(ForeignText.visible(arguments[0]))\" is not.")
    }
    guard let generation = UInt64(arguments[1]) else {
      throw refuse(
        "A generation is an integer from 0 to \(UInt64.max), and \"\(ForeignText.visible(arguments[1]))\" is not.")
    }
    return Stamp(generation: generation, value: value)
  }

  /// The lineage of a notify; unknown if there is none, as in notifies from people and from the original program.
  private static func lineage(_ target: RequestTarget, form: Form) throws(HTTPError) -> Lineage {
    guard let text = target.parameter("lineage") else { return .unknown }
    guard let lineage = Lineage(text: text) else {
      throw HTTPError(
        .badRequest,
        "A lineage is 32 hexadecimal digits, and \"\(ForeignText.visible(text))\" is not; it may be left out.",
        route: .notify, form: form)
    }
    return lineage
  }

  private static let integer = "an integer from \(Int64.min) to \(Int64.max)"
}
