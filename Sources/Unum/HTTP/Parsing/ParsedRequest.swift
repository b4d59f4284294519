// The meaning of a decoded head: what it asks for, what follows it, and what happens to the connection.
//
// The meaning depends only on the head's bytes, and all but the command depends only on the fields, so a connection may
// keep what its fields meant (see `KnownFields`). To decide whether a request belongs on the fast path, we compare the
// whole `ParsedRequest`: a list of what makes a request plain would miss the field that somebody adds next year.

import NIOHTTP1
import UnumCore

/// A request, and what to do about it.
struct ParsedRequest: Equatable {
  /// What follows a head on the connection.
  enum Framing: Equatable {
    case none
    case length(Int)
    /// Only the decoder knows where it ends.
    case chunked
  }

  /// What the request asks for, or why it is refused.
  private(set) var outcome: Result<RoutedRequest, HTTPError>
  let framing: Framing
  let persistence: Persistence
  let isHead: Bool
  /// The client waits for `100 Continue` before it sends the body.
  let awaitsContinue: Bool
  /// The stamps that the client already has, from `If-None-Match`.
  let knownTags: String?
  /// Whether the request has an If-Match, which a read ignores and a write refuses.
  let hasIfMatch: Bool
  /// What a browser said. The same fields may be right for one command and wrong for another.
  let browser: BrowserFields
  /// What the client may do.
  let rights: AccessRights

  /// Whether the answer is built for this request and has at least a line for each member.
  var isPage: Bool {
    guard case .success(let request) = outcome else { return false }
    return [.members, .metrics, .page].contains(request.command)
  }

  /// Whether the request only asks whether the node is healthy.
  var isProbe: Bool {
    guard case .success(let request) = outcome else { return false }
    return request.command == .livez || request.command == .readyz
  }

  /// A request on the fast path, whose fields ask for nothing.
  init(_ request: FastPathRequest, _ rights: AccessRights = .all) {
    outcome = .success(RoutedRequest(command: request.command, form: .text))
    framing = .none
    persistence = .keep
    isHead = false
    awaitsContinue = false
    knownTags = nil
    hasIfMatch = false
    browser = BrowserFields()
    self.rights = rights
  }

  init(_ head: HTTPRequestHead, cluster: String, _ browsers: BrowserRules, _ access: AccessRules) {
    let fields = RequestFields(head.headers)
    rights = access.rights(fields.authorization)
    isHead = head.method == .HEAD
    awaitsContinue = fields.expect?.lowercased() == "100-continue" && head.version != .http1_0
    knownTags = fields.ifNoneMatch
    hasIfMatch = fields.hasIfMatch
    browser = fields.browser
    let httpError = ParsedRequest.httpError(head, fields)
    let (framing, badLength) = ParsedRequest.framing(fields)
    self.framing = framing
    // Close if the client offers or asks for another protocol, which stops the decoder; if only the decoder knows where
    // the body ends, as it may have consumed bytes of the next request; or if the head is suspect.
    let mustEnd = head.method == .CONNECT || fields.upgrade || framing == .chunked || httpError != nil || badLength
    if mustEnd || !head.isKeepAlive {
      persistence = .close
    } else {
      persistence = head.version == .http1_0 ? .keepExplicitly : .keep
    }
    do throws(HTTPError) {
      if let httpError { throw httpError }
      if badLength { throw HTTPError(.badRequest, "Content-Length is not a number.") }
      outcome = .success(try ParsedRequest.route(head, fields, cluster, browsers, access, rights))
    } catch {
      outcome = .failure(error)
    }
  }

  /// Refuses the request after all.
  mutating func refuse(_ httpError: HTTPError) { outcome = .failure(httpError) }

  /// Takes the body, which matters to a write whose target has no value.
  mutating func take(_ body: RequestBody) {
    guard case .success(var request) = outcome, request.command == .setBody else { return }
    do throws(HTTPError) {
      guard let text = body.text else { throw Routes.longBody(form: request.form) }
      request.command = .set(try Routes.value(text, form: request.form))
      outcome = .success(request)
    } catch {
      outcome = .failure(error)
    }
  }

  private static func route(
    _ head: HTTPRequestHead, _ fields: RequestFields, _ cluster: String, _ browsers: BrowserRules,
    _ access: AccessRules, _ rights: AccessRights
  ) throws(HTTPError) -> RoutedRequest {
    var request = try Routes.route(
      method: head.method.rawValue, target: head.uri, accept: fields.accept, cluster: cluster)
    if request.command == .get, let wait = fields.wait, let known = fields.ifNoneMatch.flatMap({ Stamp(text: $0) }) {
      request.command = .poll(after: known, for: wait)
    }
    // A browser that reconnects says in this field how far it got, and repeats the target unchanged.
    if case .watch(_, let news) = request.command, let last = fields.lastEvent {
      request.command = .watch(after: last, news)
    }
    let host = RequestTarget.authority(head.uri) ?? fields.hosts.first ?? ""
    if let httpError = browsers.httpError(for: request, host: Authority(host), fields.browser) { throw httpError }
    // The page asks for the token.
    if request.command == .page, !rights.contains(.read) { request.command = .lockedPage }
    if !access.isSigned(request.command, fields.signature),
      let httpError = access.httpError(for: request, rights, fields.authorization)
    {
      throw httpError
    }
    if request.seen != nil { request.maySupplyStamp = !rights.isDisjoint(with: [.notify, .write]) }
    if request.command.route == .set, fields.hasIfMatch || fields.ifNoneMatch != nil {
      throw HTTPError(
        .badRequest,
        "Nothing was written: If-Match and If-None-Match ask for a write only if the value is still the same, and other "
          + "nodes may write at any time; leave them out.", route: .set, form: request.form)
    }
    return request
  }

  /// What is wrong with a head, whatever its target.
  private static func httpError(_ head: HTTPRequestHead, _ fields: RequestFields) -> HTTPError? {
    // RFC 9112, section 3.2: refuse several Host fields, and HTTP/1.1 without one, because the target is then
    // ambiguous.
    if fields.hosts.count > 1 || fields.hosts.isEmpty && head.version != .http1_0 {
      return HTTPError(.badRequest, "A request has exactly one Host field, and this one has \(fields.hosts.count).")
    }
    // Some probes send an empty one, which is a valid value (RFC 9110, section 7.2).
    let named = fields.hosts.filter { !$0.isEmpty } + [RequestTarget.authority(head.uri)].compactMap(\.self)
    // The error does not repeat the host, because a token may precede it, as passwords do in a URL.
    guard named.allSatisfy({ Authority($0) != nil }) else {
      return HTTPError(
        .badRequest, "A request names its host as in node1:8080 or [fd00::1]:8080, and this one does not.")
    }
    if fields.contentLength != nil, fields.isChunked {
      return HTTPError(
        .badRequest, "A request has either Content-Length or Transfer-Encoding, and this one has both.")
    }
    if let expect = fields.expect, expect.lowercased() != "100-continue" {
      return HTTPError(.expectationFailed, "The only Expect that is supported is 100-continue.")
    }
    return nil
  }

  private static func framing(_ fields: RequestFields) -> (Framing, isBad: Bool) {
    if fields.isChunked { return (.chunked, false) }
    guard let text = fields.contentLength else { return (.none, false) }
    // Digits alone: the standard library would also take a sign.
    guard !text.hasPrefix("+"), let length = Int(text), length >= 0 else { return (.none, true) }
    return (length == 0 ? .none : .length(length), false)
  }
}
