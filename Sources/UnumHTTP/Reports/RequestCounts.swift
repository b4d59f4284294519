// Counts answered requests, by route and status, and open connections.
//
// One lock takes tens of nanoseconds of a request's ten microseconds.

import NIOConcurrencyHelpers
import Unum
import UnumCore

/// The counters of one node's HTTP interface.
final class RequestCounts: Sendable {
  /// What `UnumServer` knows of its connections. Unknown in an application's own server.
  struct Connections {
    /// All of them, including those that wait for a change.
    var open = 0
    var limit = 0
    var refused = 0
  }

  private struct Tally {
    var statuses: [Int: UInt64] = [:]
    var times = TimeHistogram()
  }

  /// By route; nil is for requests that matched none, or were refused before that.
  private let tallies = NIOLockedValueBox([Route?: Tally]())
  let connections = NIOLockedValueBox<Connections?>(nil)

  /// Counts a response.
  /// - Parameter time: from the complete request to its response; nil if the client asked to wait.
  func count(_ route: Route?, status: Int, after time: Duration?) {
    tallies.withLockedValue { tallies in
      tallies[route, default: Tally()].statuses[status, default: 0] += 1
      if let time { tallies[route]?.times.add(time) }
    }
  }

  /// The counters for `/metrics`. A series appears with its first response, because a hundred series of zeros would
  /// tell nobody anything.
  func metrics(watchers: Int, of limit: Int) -> [Metric] {
    var metrics = [
      Metric.gauge("unum_http_watchers", "Open HTTP connections that wait for a change.", watchers),
      Metric.gauge("unum_http_watchers_limit", "The most of them that may wait.", limit),
    ]
    if let now = connections.withLockedValue({ $0 }) {
      metrics += [
        Metric.gauge("unum_http_connections", "Other open HTTP connections.", max(now.open - watchers, 0)),
        Metric.gauge("unum_http_connections_limit", "The most of them that may be open.", now.limit),
        Metric(
          name: "unum_http_connections_refused_total",
          help: "HTTP connections closed or refused because too many were open.",
          value: Double(now.refused)),
      ]
    }
    let named = tallies.withLockedValue { $0 }.map { (route: $0.key?.name ?? "other", tally: $0.value) }
    return metrics + named.sorted { $0.route < $1.route }.flatMap(RequestCounts.metrics)
  }

  private static func metrics(route: String, tally: Tally) -> [Metric] {
    let answers = tally.statuses.sorted { $0.key < $1.key }.map { status, count in
      Metric(
        name: "unum_http_requests_total", help: "HTTP requests answered, by route and status.",
        labels: [("route", route), ("status", "\(status)")], value: Double(count))
    }
    let times = Metric(
      name: "unum_http_request_seconds", help: "From a complete request to its answer, by route.",
      labels: [("route", route)],
      tally.times)
    return tally.times.counts.isEmpty ? answers : answers + [times]
  }
}
