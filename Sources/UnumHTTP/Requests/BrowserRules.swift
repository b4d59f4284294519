// Protection against cross-site request forgery (CSRF) and DNS rebinding, and the CORS rules.
//
// A browser sends whatever a page tells it to: `<img src="http://127.0.0.1:8080/set/666">` is a write, and so is a
// prefetched link. A page may also point its own host name at a node's address, which makes the node part of its site.
//
// Browsers say where a request comes from, in fields that no page can forge, but only to addresses that they trust:
// `localhost`, 127.0.0.1, and anything over HTTPS. To other addresses they send a GET without those fields, whether a
// user typed it or another site's image asked for it. At such addresses we recognise a browser by its User-Agent, and
// let it write only with POST, which always has an Origin field. curl, probes, services and peers never notice these
// rules.
//
// In Firefox and Safari a page can change its User-Agent, but it cannot suppress Accept-Language. So a request with
// that field may come from a page, and must use one of the node's allowed host names. Node.js 26, Deno and apps on
// Apple's systems send the field too, so `mayBeDisguisedPage` makes this guess as seldom as it can.
//
// Rejected: refusing all writes with GET, because users expect `GET /set/5` to work. Also rejected: relying on CORS
// alone, because a browser checks CORS only after it has sent a simple request, when the write is done.

import HTTPTypes
import NIOHTTP1
import Unum
import UnumText

/// What a browser says about where a request comes from (Fetch Metadata and RFC 6454).
private struct BrowserFields {
  /// `same-origin`, `none` (typed by the user), `same-site` or `cross-site`.
  let site: String?
  let origin: String?
  /// Whether this is a prefetch, which the user has not asked for yet.
  let isPrefetch: Bool
  private let hasBrowserUserAgent: Bool
  /// Whether there is Accept-Language, but no Sec-Fetch-Mode. A browser that sends Sec-Fetch-Mode also sends
  /// Sec-Fetch-Site, and so counts as `isBrowser`. Node.js 24 sends only the mode.
  let hasLanguageButNoMode: Bool

  init(_ fields: RequestFields) {
    site = fields["sec-fetch-site"]
    origin = fields["origin"]
    // The prefix covers "prefetch", "prerender" and "preview".
    @inline(__always) func announcesPrefetch(_ name: String) -> Bool { fields[name]?.hasPrefix("pre") == true }
    // The last three are what browsers sent before there was a standard.
    isPrefetch =
      announcesPrefetch("sec-purpose") || announcesPrefetch("purpose") || announcesPrefetch("x-purpose")
      || announcesPrefetch("x-moz")
    // Every browser's User-Agent begins like this. So does PowerShell's, but people use that like curl.
    hasBrowserUserAgent = fields.values("user-agent").contains {
      $0.hasPrefix("Mozilla/") && !$0.contains("PowerShell")
    }
    hasLanguageButNoMode = fields["accept-language"] != nil && fields["sec-fetch-mode"] == nil
  }

  var hasBrowserOnlyField: Bool { site != nil || origin != nil || isPrefetch }

  var isBrowser: Bool { hasBrowserOnlyField || hasBrowserUserAgent }
}

struct BrowserRules: Sendable {
  /// Top-level domains in which nobody can register a public name: for private use, multicast DNS, and Kubernetes.
  private static let privateDomains: Set<Substring> = ["internal", "local", "svc"]

  private let names: [String]
  private let origins: [Origin]

  /// `names` are allowed besides IP addresses and `localhost`; `origins` are the other sites whose pages may read.
  init(names: [String], origins: [String]) {
    self.names = names.map { $0.lowercased() }
    self.origins = origins.compactMap(Origin.init)
  }

  /// The CORS headers that let an allowed origin read a response; `check` still refuses that page's writes.
  /// Hummingbird's CORS middleware is not used, because it would cover an application's own routes too.
  func corsFields(for request: RouteRequest) -> ResponseFields {
    guard !origins.isEmpty, request.specification.isCrossOrigin else { return ResponseFields() }
    guard let origin = request.fields["origin"], isAllowed(origin: origin) else {
      return ["Vary": "Origin"]
    }
    guard request.method == .OPTIONS else {
      return [
        "Vary": "Origin", "Access-Control-Allow-Origin": origin,
        "Access-Control-Expose-Headers": "ETag, Retry-After, Unum-Cluster, Unum-State, Unum-Then, Unum-Time-Left",
      ]
    }
    // This is a preflight. A page may send any fields, such as those for tracing. We echo their names, because `*` does
    // not cover Authorization. GET and POST need no Allow-Methods. Caching for ten minutes saves nearly all preflights,
    // and is safe because each response still needs its own Allow-Origin.
    return [
      "Vary": "Origin, Access-Control-Request-Headers", "Access-Control-Allow-Origin": origin,
      "Access-Control-Allow-Headers": request.fields["access-control-request-headers"] ?? "",
      "Access-Control-Max-Age": "600",
    ]
  }

  private func isAllowed(origin text: String) -> Bool {
    guard let origin = Origin(text) else { return false }
    return origins.contains(origin)
  }

  /// Refuses a browser's request for an unknown host name, and its cross-site writes.
  func check(_ request: RouteRequest, hasKnownToken: @autoclosure () -> Bool) throws(RouteError) {
    let fields = BrowserFields(request.fields)
    // Monitors that ask whether a node is ready often imitate a browser, so /livez and /readyz ignore User-Agent and
    // Accept-Language.
    let isForMonitors = request.specification.isProbe && request.specification.rights.isEmpty
    if isForMonitors, !fields.hasBrowserOnlyField { return }
    if fields.isBrowser { return try checkBrowser(request, fields) }
    // An attacker's page has no token, and a browser never adds one by itself.
    guard mayBeDisguisedPage(request, fields), !hasKnownToken() else { return }
    // The host is all that needs a check. A page of another site can fake its User-Agent only in a CORS request, whose
    // Origin field makes `isBrowser` true.
    _ = try allowedHost(of: request, for: "requests with Accept-Language, which may come from a browser")
  }

  /// Whether a request that does not look like a browser's may come from a page with a false User-Agent.
  private func mayBeDisguisedPage(_ request: RouteRequest, _ fields: BrowserFields) -> Bool {
    guard fields.hasLanguageButNoMode else { return false }
    // With any other method, a browser sends Origin.
    guard request.method == .GET || request.isHead else { return false }
    if changesState(request) { return true }
    // Only an attacker inside the network can rebind a private name. For reads we accept that risk.
    guard let host = request.fields["host"].flatMap(Authority.init) else { return true }
    return !Self.isPrivate(name: host.host)
  }

  private static func isPrivate(name: String) -> Bool {
    guard name.contains(".") else { return true }
    guard let topLevelDomain = name.split(separator: ".").last else { return false }
    return privateDomains.contains(topLevelDomain)
  }

  /// The request's host, if browsers may use it. `clients` says in the error who may not.
  private func allowedHost(of request: RouteRequest, for clients: String) throws(RouteError) -> Authority {
    let host = request.fields["host"].flatMap(Authority.init)
    if let host, isAllowed(host: host) { return host }
    let hostName = UntrustedText.visible(host?.host ?? "")
    // By default nginx sends the name of its upstream block. Allowing that name would let every page through.
    throw RouteError(
      .otherHost, "the host name \"\(hostName)\" is not allowed for \(clients)",
      remedy: "If a proxy has set that name, let it forward Host. Otherwise use an IP address, or allow the name",
      about: [.allowedHosts])
  }

  private func checkBrowser(_ request: RouteRequest, _ fields: BrowserFields) throws(RouteError) {
    let host = try allowedHost(of: request, for: "browsers")
    guard changesState(request) else { return }
    if let cause = reasonToRefuseWrite(fields) {
      throw RouteError(.forbidden, cause, remedy: "Write with a program such as curl")
    }
    guard let origin = fields.origin, !BrowserRules.isSame(origin, host) else { return }
    throw RouteError(
      .forbidden, "a browser sent this for a page of \(UntrustedText.visible(origin))",
      remedy: "If that is this node's page behind a proxy, let the proxy forward Host, with its port")
  }

  /// Whether a request may change the value or an alarm. A watcher that gives its name may raise or clear an alarm.
  private func changesState(_ request: RouteRequest) -> Bool {
    if request.method == .OPTIONS { return false }
    if request.route == .watch { return ["name", "failing", "alive"].contains { request[$0] != nil } }
    return request.specification.effect != .reads
  }

  /// Whether browsers may use this host name. If we allowed every name, an attacker could point a domain at this node,
  /// and browsers would treat the attacker's pages as ours.
  private func isAllowed(host authority: Authority) -> Bool {
    if authority.isIPAddress { return true }
    let isLocalhost = authority.host == "localhost" || authority.host.hasSuffix(".localhost")
    return isLocalhost || names.contains(authority.host)
  }

  private func reasonToRefuseWrite(_ fields: BrowserFields) -> String? {
    if fields.isPrefetch { return "a browser prefetched this link" }
    if fields.site == nil, fields.origin == nil {
      return "a browser may write only with POST, over HTTPS or to localhost"
    }
    if let site = fields.site, site != "same-origin", site != "none" {
      return "a browser sent this for a page of another site"
    }
    return nil
  }

  /// Whether an origin is this host, in either scheme: a proxy in front may terminate TLS.
  private static func isSame(_ originText: String, _ authority: Authority) -> Bool {
    guard let origin = Origin(originText) else { return false }
    let port = authority.port ?? origin.defaultPort
    return origin.host == authority.host && origin.port == port
  }
}
