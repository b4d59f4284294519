// All paths, and the methods that each takes. Metrics count requests by route.

import HTTPTypes

extension UnumRoutes {
  /// A part of the HTTP interface.
  public enum Route: String, CaseIterable, Sendable {
    /// `/get`: the value, at once or when it changes.
    case get
    /// `/set/<n>`, and `/set` with the value as its body.
    case set
    /// `/add/<n>`, and `/add` with the amount as its body. It needs voters.
    case add
    /// `/notify/<value>/<generation>`, which members post to each other.
    case notify
    /// `/members`: who is there, and who holds which value.
    case members
    /// `/watch`: server-sent events.
    case watch
    /// `/livez`: whether the process runs.
    case livez
    /// `/readyz`: whether the node has the cluster's value and, if it votes, has got its seat.
    case readyz
    /// `/metrics`: figures for Prometheus.
    case metrics
    /// `/`: a page in a browser, and an overview in a terminal.
    case summary
    /// `/openapi.json`: this interface, for tools.
    case openapi
    /// `/trace`: what the node did lately.
    case trace
    /// `/history`: the last values, and who wrote them.
    case history
    /// `/ofrep/v1/evaluate/flags`, with or without a key: the value as feature flags, for OpenFeature.
    case flags
  }
}

typealias Route = UnumRoutes.Route

extension Route {
  /// How the path begins.
  var path: String {
    switch self {
    case .summary: "/"
    case .openapi: "/openapi.json"
    case .flags: "/ofrep/v1/evaluate/flags"
    default: "/" + rawValue
    }
  }

  /// Whether more segments may follow.
  var takesArguments: Bool { isWrite || self == .notify || self == .flags }

  /// Whether it makes a new stamp.
  var isWrite: Bool { self == .set || self == .add }

  /// The methods that it takes.
  ///
  /// GET writes because it did in the original and every reader of the tutorial types it. HEAD never writes, because
  /// crawlers and monitors send it in the belief that it is harmless. Only POST adds, because proxies may send a GET or
  /// a PUT twice.
  func methods(hasArguments: Bool) -> [HTTPRequest.Method] {
    switch self {
    case .set: (hasArguments ? [.get] : []) + [.post, .put, .options]
    case .notify: [.get, .post, .options]
    case .add, .flags: [.post, .options]
    case .get, .members, .watch, .livez, .readyz, .metrics, .summary, .openapi, .trace, .history:
      [.get, .head, .options]
    }
  }

  /// Its parameters besides `format` and `cluster`; nil if it ignores unknown ones. Members of a later version may add
  /// some to their notifies.
  var parameters: [String]? {
    switch self {
    case .get: ["seen", "after", "wait", "linearizable", "timeout"]
    case .set, .add: ["seen", "wait", "timeout"]
    case .watch: ["seen", "after", "members", "log", "state", "flags"]
    case .trace: ["last", "about"]
    case .notify: nil
    case .members, .livez, .readyz, .metrics, .summary, .openapi, .history, .flags: []
    }
  }

  /// The rights that it needs.
  var needed: AccessRights {
    switch self {
    case .get, .watch, .members, .metrics, .summary, .flags: .read
    case .set, .add: .write
    case .notify: .notify
    case .trace, .history: .admin
    // Orchestrators have no tokens, and the description of the interface is no secret.
    case .livez, .readyz, .openapi: []
    }
  }
}
