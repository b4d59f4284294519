// Counts answered requests, by route and status, and open connections, on all loops together.
//
// One lock around one array takes tens of nanoseconds of a request's ten microseconds. Rejected: a counter for each
// loop, which would be added up only for display.

import NIOConcurrencyHelpers
import UnumCore

/// The counters of one HTTP server.
package final class RequestCounts: Sendable {
  private struct State {
    var answers = [UInt64](repeating: 0, count: Route.allCases.count * HTTPStatus.allCases.count)
    var open = 0
    var guests = 0
    var watchers = 0
    var refused: UInt64 = 0
    /// How long answers took, by route.
    var times = [TimeHistogram](repeating: TimeHistogram(), count: Route.allCases.count)
    /// The limit on open connections.
    var limit = 0
  }

  /// What happens to a new connection.
  package enum Admission: Equatable, Sendable {
    case admitted
    /// It is above the limit. It may ask `/livez` and `/readyz`; anything else gets a 503.
    case guest
    /// It waits for a change. These have a limit of their own.
    case watcher
    /// There is no room for it at all, and it is closed.
    case dropped
  }

  private let state = NIOLockedValueBox(State())

  package init() {}

  /// Counts an answer.
  /// - Parameter time: from the complete request to its answer; nil if the client asked to wait.
  package func count(_ route: Route, _ status: HTTPStatus, after time: Duration? = nil) {
    let slot = RequestCounts.slot(route, status)
    state.withLockedValue { state in
      state.answers[slot] += 1
      if let time { state.times[route.position].add(time) }
    }
  }

  /// How many requests for this route were answered with this status.
  package func answers(_ route: Route, _ status: HTTPStatus) -> UInt64 {
    state.withLockedValue { $0.answers[RequestCounts.slot(route, status)] }
  }

  /// Open connections, except guests and those that wait for a change.
  package var open: Int { state.withLockedValue { $0.open } }

  /// Counts a new connection, if there is room for one of this kind.
  package func enter(_ admission: Admission, _ limits: HTTPLimits) -> Bool {
    state.withLockedValue { state in
      state.limit = limits.connections
      switch admission {
      case .admitted where state.open < limits.connections: state.open += 1
      case .guest where state.guests < limits.guests: state.guests += 1
      case .watcher where state.watchers < limits.watchers: state.watchers += 1
      case .admitted, .guest, .watcher, .dropped: return false
      }
      return true
    }
  }

  /// Counts that there was no room for a new connection, so that it or another one has to be closed.
  func noteFull() { state.withLockedValue { $0.refused += 1 } }

  /// Stops counting a connection of this kind.
  package func leave(_ admission: Admission) {
    state.withLockedValue { state in
      switch admission {
      case .admitted: state.open -= 1
      case .guest: state.guests -= 1
      case .watcher: state.watchers -= 1
      case .dropped: break
      }
    }
  }

  /// The counters for `/metrics`. A series appears with its first answer, because a hundred series of zeros would tell
  /// nobody anything.
  package var metrics: [ShellMetric] {
    let now = state.withLockedValue { $0 }
    var metrics = [
      ShellMetric(
        name: "unum_http_connections", help: "Open HTTP connections.", isCounter: false, value: Double(now.open)),
      ShellMetric(
        name: "unum_http_connections_limit", help: "The most of them that may be open.", isCounter: false,
        value: Double(now.limit)),
      ShellMetric(
        name: "unum_http_watchers", help: "Open HTTP connections that wait for a change.", isCounter: false,
        value: Double(now.watchers)),
      ShellMetric(
        name: "unum_http_connections_refused_total",
        help: "HTTP connections closed or refused because too many were open.",
        value: Double(now.refused)),
    ]
    for route in Route.allCases where !now.times[route.position].counts.isEmpty {
      metrics.append(
        ShellMetric(
          name: "unum_http_request_seconds", help: "From a complete request to its answer, by route.",
          labels: [("route", route.rawValue)], now.times[route.position]))
    }
    for route in Route.allCases {
      for status in HTTPStatus.allCases where now.answers[RequestCounts.slot(route, status)] > 0 {
        metrics.append(
          ShellMetric(
            name: "unum_http_requests_total", help: "HTTP requests answered, by route and status.",
            labels: [("route", route.rawValue), ("status", "\(status.rawValue)")],
            value: Double(now.answers[RequestCounts.slot(route, status)])))
      }
    }
    return metrics
  }

  private static func slot(_ route: Route, _ status: HTTPStatus) -> Int {
    route.position * HTTPStatus.allCases.count + status.position
  }
}

extension Route {
  /// The route's index in `allCases`, without a search.
  fileprivate var position: Int {
    switch self {
    case .get: 0
    case .set: 1
    case .notify: 2
    case .members: 3
    case .livez: 4
    case .readyz: 5
    case .metrics: 6
    case .other: 7
    case .watch: 8
    case .summary: 9
    case .openapi: 10
    case .trace: 11
    }
  }
}

extension HTTPStatus {
  fileprivate var position: Int {
    switch self {
    case .ok: 0
    case .notModified: 1
    case .badRequest: 2
    case .forbidden: 3
    case .notFound: 4
    case .methodNotAllowed: 5
    case .requestTimeout: 6
    case .contentTooLarge: 7
    case .targetTooLong: 8
    case .expectationFailed: 9
    case .misdirected: 10
    case .fieldsTooLarge: 11
    case .unavailable: 12
    case .versionNotSupported: 13
    case .timeout: 14
    case .tooManyRequests: 15
    case .unauthorized: 16
    case .conflict: 17
    }
  }
}
