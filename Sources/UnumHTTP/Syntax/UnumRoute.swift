import NIOHTTP1

/// A route of the HTTP interface. Metrics count requests by route.
public enum UnumRoute: CaseIterable, Sendable {
  /// `/get`: the value, at once or when it changes.
  case get
  /// `/check/<n>`, and `/check/bit-<n>/on` or `off`: a status that says whether the value matches.
  case check
  /// `/set/<n>`, `/set` with the value as its body, and `/set/bit-<n>/on` or `off`.
  case set
  /// `/add/<n>`, and `/add` with the amount as its body. It needs voters.
  case add
  /// `/notify/<value>/<generation>`, which members post to each other.
  case notify
  /// `/members`: the members, and the value that each holds.
  case members
  /// `/watch`: server-sent events.
  case watch
  /// `/livez`: whether the process runs.
  case livez
  /// `/readyz`: whether the node has the cluster's value and, if it is a voter, its seat.
  case readyz
  /// `/metrics`: metrics for Prometheus.
  case metrics
  /// `/`: a page in a browser, and an overview in a terminal.
  case summary
  /// `/openapi.json`: the description of this interface, for tools.
  case openapi
  /// `/trace`: what the node did lately.
  case trace
  /// `/history`: the last values, and who wrote them.
  case history
  /// `/ofrep/v1/evaluate/flags`, with or without a key: the value as feature flags, for OpenFeature.
  case flags
}

package typealias Route = UnumRoute

extension UnumRoute {
  /// Each route with the segments of its path, the most frequent first.
  private static let prefixes = ([.get, .set, .flags] + allCases).map {
    (route: $0, segments: $0.path.split(separator: "/").map(String.init))
  }

  init?(matching segments: [String]) {
    let match = Route.prefixes.firstIndex { route, prefix in
      (segments.count == prefix.count || route.takesArguments) && segments.starts(with: prefix)
    }
    guard let match else { return nil }
    self = Route.prefixes[match].route
  }

  var name: String { String(describing: self) }

  /// The route's path without arguments.
  package var path: String {
    switch self {
    case .summary: "/"
    case .openapi: "/openapi.json"
    case .flags: "/ofrep/v1/evaluate/flags"
    default: "/" + name
    }
  }

  /// How many segments ``path`` has.
  var depth: Int { self == .summary ? 0 : self == .flags ? 4 : 1 }

  /// The body limit in bytes. Only flags take a large body: they are answered at once, so we never keep it for long.
  package var bodyLimit: Int { self == .flags ? HTTPLimits.context : HTTPLimits.body }

  package var takesArguments: Bool { isWrite || self == .notify || self == .flags || self == .check }

  /// Whether the route makes a new stamp.
  var isWrite: Bool { self == .set || self == .add }

  /// Whether the route takes this method. GET writes because it does in the Go tutorial. HEAD never writes, because
  /// crawlers and monitors assume that it is harmless. Only POST adds, because proxies may send a GET or a PUT twice.
  func allows(_ method: HTTPMethod, hasArguments: Bool) -> Bool {
    switch method {
    case .OPTIONS: true
    case .GET: self == .set ? hasArguments : self != .add && self != .flags
    case .HEAD: !takesArguments || self == .check
    case .POST: takesArguments && self != .check
    case .PUT: self == .set
    default: false
    }
  }

  /// The route's parameters besides `format` and `cluster`; nil if it ignores unknown ones. Members of a later version
  /// may add some to their notifies.
  var parameters: [String]? {
    switch self {
    case .get: ["seen", "after", "wait", "linearizable", "timeout"]
    case .check: ["else"]
    case .set: ["seen", "wait", "timeout", "for", "then"]
    case .add: ["seen", "wait", "timeout"]
    case .watch: ["seen", "after", "members", "log", "state", "flags"]
    case .trace: ["last", "about"]
    case .notify: nil
    case .members, .livez, .readyz, .metrics, .summary, .openapi, .history, .flags: []
    }
  }
}
