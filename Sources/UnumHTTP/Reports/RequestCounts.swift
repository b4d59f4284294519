import NIOConcurrencyHelpers
import Unum
import UnumCore

/// Counts responses, by route and status, and open connections. The lock takes under 1 % of a request's time.
final class RequestCounts: Sendable {
  /// The connection counts of `UnumServer`. They are unknown in an application's own server.
  struct Connections {
    /// All open connections, including watchers.
    var open = 0
    var limit = 0
    var refused = 0
  }

  private struct Tally {
    /// The route; nil for requests that matched none, or were refused before matching.
    let route: Route?
    var statuses: [(status: Int, count: UInt64)] = []
    var times = TimeHistogram()

    var routeName: String { route?.name ?? "other" }

    mutating func add(status: Int, after time: Duration?) {
      if let index = statuses.firstIndex(where: { $0.status == status }) {
        statuses[index].count += 1
      } else {
        statuses.append((status, 1))
      }
      if let time { times.add(time) }
    }
  }

  /// One tally per route, in an array: dictionaries would take a twentieth of a read's instructions.
  private let tallies = NIOLockedValueBox(Route.allCases.map { Tally(route: $0) } + [Tally(route: nil)])
  let connections = NIOLockedValueBox<Connections?>(nil)

  /// Counts a response. `time` runs from the complete request to its response; nil if the client asked to wait.
  func count(_ route: Route?, status: Int, after time: Duration?) {
    tallies.withLockedValue { tallies in
      if let index = tallies.firstIndex(where: { $0.route == route }) {
        tallies[index].add(status: status, after: time)
      }
    }
  }

  /// The counters for `/metrics`. A series appears only with its first response, to avoid a hundred series of zeros.
  func metrics(watchers: Int, of limit: Int) -> [Metric] {
    var metrics = [
      Metric.gauge("unum_http_watchers", "Open HTTP connections that wait for a change.", watchers),
      Metric.gauge("unum_http_watchers_limit", "The most of them that may wait.", limit),
    ]
    if let counts = connections.withLockedValue({ $0 }) {
      metrics += [
        Metric.gauge("unum_http_connections", "Other open HTTP connections.", max(counts.open - watchers, 0)),
        Metric.gauge("unum_http_connections_limit", "The most of them that may be open.", counts.limit),
        Metric(
          name: "unum_http_connections_refused_total",
          help: "HTTP connections closed or refused because too many were open.",
          value: Double(counts.refused)),
      ]
    }
    let snapshot = tallies.withLockedValue { $0 }
    let namedTallies = snapshot.map { (name: $0.routeName, tally: $0) }
    for (name, tally) in namedTallies.sorted(by: { $0.name < $1.name }) {
      metrics += RequestCounts.metrics(route: name, tally: tally)
    }
    return metrics
  }

  private static func metrics(route: String, tally: Tally) -> [Metric] {
    let responseCounts = tally.statuses.sorted { $0.status < $1.status }.map { status, count in
      Metric(
        name: "unum_http_requests_total", help: "HTTP requests answered, by route and status.",
        labels: [("route", route), ("status", "\(status)")], value: Double(count))
    }
    if tally.times.counts.isEmpty { return responseCounts }
    let times = Metric(
      name: "unum_http_request_seconds", help: "From a complete request to its answer, by route.",
      labels: [("route", route)],
      tally.times)
    return responseCounts + [times]
  }
}
