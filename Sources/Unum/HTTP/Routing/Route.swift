// All paths, and the methods that each takes. Metrics count requests by route.

/// A kind of request.
package enum Route: String, CaseIterable, Sendable {
  case get = "get"
  case set = "set"
  case notify = "notify"
  case members = "members"
  case watch = "watch"
  case livez = "livez"
  case readyz = "readyz"
  case metrics = "metrics"
  /// `/`, which gives an overview.
  case summary = "summary"
  case openapi = "openapi"
  case trace = "trace"
  /// Not a route of ours, or a request that was refused before its target was known.
  case other = "other"

  /// Finds the route of a path; nil if there is none.
  init?(_ segments: [String]) {
    let hasArguments = segments.count > 1
    switch segments.first ?? "" {
    case "set": self = .set
    case "notify": self = .notify
    case "" where !hasArguments: self = .summary
    case "openapi.json" where !hasArguments: self = .openapi
    case let name where !hasArguments:
      guard let route = Route(rawValue: name), Route.plain.contains(route) else { return nil }
      self = route
    default: return nil
    }
  }

  /// The routes whose path is their name.
  private static let plain: [Route] = [.get, .members, .watch, .livez, .readyz, .metrics, .trace]

  /// How the path begins.
  package var path: String {
    switch self {
    case .summary: "/"
    case .openapi: "/openapi.json"
    case .get, .set, .notify, .members, .watch, .livez, .readyz, .metrics, .trace, .other: "/" + rawValue
    }
  }

  /// The methods that it takes.
  ///
  /// GET writes because it did in the original and every reader of the tutorial types it. HEAD never writes, because
  /// crawlers and monitors send it in the belief that it is harmless.
  package var methods: [String] {
    switch self {
    case .set: ["GET", "POST", "PUT", "OPTIONS"]
    case .notify: ["GET", "POST", "OPTIONS"]
    case .other: ["GET", "HEAD", "POST", "PUT", "OPTIONS"]
    case .get, .members, .watch, .livez, .readyz, .metrics, .summary, .openapi, .trace: ["GET", "HEAD", "OPTIONS"]
    }
  }
}
