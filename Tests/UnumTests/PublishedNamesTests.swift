// Names that tools and dashboards know: metrics of the core and of the shell, their labels, the keys of `/members`.
// Some labels come from the names of cases, so that renaming one in the source would rename it for users. The list may
// grow, and nothing in it changes but on purpose.

import NIOConcurrencyHelpers
import Testing

@testable import Unum
@testable import UnumCore

@Suite(.ownThreads) struct PublishedNamesTests {
  private static let kinds = [
    "ping", "ack", "misdirected", "join", "ping_req", "indirect_ack", "nack", "gossip", "pull", "page", "notice",
    "direct_mail",
  ]
  private static let reasons = [
    "oversized", "malformed", "corrupted", "version", "unsupported", "cluster", "sealed", "address", "incarnation",
    "stamp", "notify", "flood", "unsolicited", "not_member", "full", "unsealed", "forged", "replayed",
  ]
  private static let statuses = ["alive", "suspect", "dead", "left", "replaced"]
  private static let copies = ["current", "behind", "unheard"]
  private static let routes = [
    "get", "set", "notify", "members", "watch", "livez", "readyz", "metrics", "summary", "openapi", "trace",
    "other",
  ]
  private static let outcomes = ["delivered", "rejected", "refused", "failed", "dropped"]

  @Test func `labels are those that are published`() {
    #expect(Message.Kind.allCases.map(\.name) == Self.kinds)
    #expect(Message.Kind.allCases.map(\.rawValue) == Array(1...12))
    #expect(Direction.allCases.map(\.rawValue) == ["sent", "received"])
    #expect(DropReason.allCases.map(\.rawValue) == Self.reasons)
    #expect(MemberStatus.allCases.map(\.rawValue) == Self.statuses)
    #expect(Convergence.allCases.map(\.rawValue) == Self.copies)
    #expect(Route.allCases.map(\.rawValue) == Self.routes)
    #expect(Notifier.Outcome.allCases.map(\.rawValue) == Self.outcomes)
  }

  private static func histogram(_ name: String) -> [String] {
    let ends = [
      "0.0001", "0.00025", "0.0005", "0.001", "0.0025", "0.005", "0.01", "0.025", "0.05", "0.1", "0.25", "0.5", "1",
      "2.5", "5",
      "10", "+Inf",
    ]
    return ends.map { "\(name)_bucket{le=\"\($0)\"}" } + ["\(name)_sum", "\(name)_count"]
  }

  /// Each line of the page, without its value.
  private static let series =
    [
      "unum_value", "unum_generation", "unum_sets_total", "unum_contested_writes", "unum_lost_writes_total",
      "unum_restored_writes_total",
      "unum_unknown_writes_total", "unum_given_up_total",
    ]
    + ["unum_clocks_ahead"]
    + statuses.map { "unum_members{status=\"\($0)\"}" }
    + copies.map { "unum_members_convergence{copy=\"\($0)\"}" }
    + ["unum_probe_failures_total", "unum_suspicions_total", "unum_deaths_total", "unum_refutations_total"]
    + ["unum_advertised_address_refusals_total", "unum_stalls_total", "unum_pulls_total"]
    + histogram("unum_round_trip_seconds") + histogram("unum_write_spread_seconds")
    + kinds.flatMap { kind in
      ["sent", "received"].map { "unum_datagrams_total{kind=\"\(kind)\",direction=\"\($0)\"}" }
    }
    + ["sent", "received"].map { "unum_datagram_bytes_total{direction=\"\($0)\"}" }
    + reasons.map { "unum_refused_total{reason=\"\($0)\"}" }
    + ["unum_local_health", "unum_advertised_address_refused", "unum_held_back", "unum_ready"]

  @Test func `metrics are those that are published`() {
    let backend = FakeBackend()
    let lines = MetricsText.render(backend.status(), backend.readiness, shell: []).split(separator: "\n")
    let found = lines.filter { !$0.hasPrefix("#") }.compactMap { $0.split(separator: " ").first.map(String.init) }
    #expect(found == Self.series)
  }

  @Test func `metrics of the shell are those that are published`() async throws {
    let agent = try await Support.start()
    agent.set(1) { _ in }
    let counts = RequestCounts()
    counts.count(.get, .ok)
    var found: [String] = []
    for metric in agent.shellMetrics() + counts.metrics {
      let labels = metric.labels.map { "\($0.0)=\"\($0.1)\"" }.joined(separator: ",")
      found.append(metric.name + (labels.isEmpty ? "" : "{\(labels)}"))
    }
    await agent.stop()
    var published = ["unum_datagram_receive_errors_total", "unum_datagram_rebinds_total"]
    published += Self.outcomes.map { "unum_notifies_sent_total{outcome=\"\($0)\"}" }
    published += ["unum_seed_lookup_failures_total"]
    published += ["exact", "different"].map { "unum_replays_total{outcome=\"\($0)\"}" }
    published += ["unum_http_connections", "unum_http_connections_limit", "unum_http_watchers"]
    published += ["unum_http_connections_refused_total", "unum_http_requests_total{route=\"get\",status=\"200\"}"]
    #expect(found.filter { !$0.hasPrefix("unum_datagram_send_errors_total") } == published)
  }

  @Test func `keys of the JSON are those that are published`() {
    let backend = FakeBackend()
    let stamp = Stamp(generation: 1, value: 2)
    backend.state.withLockedValue { state in
      state.members = [FakeBackend.member("a", 1, isSelf: true)]
      state.losses = [LostWrite(write: Write(stamp), winner: stamp, noticed: 1)]
    }
    var keys: [String] = []
    for match in MembersText.json(backend.status()).matches(of: /"([a-z_]+)":/) {
      if !keys.contains(String(match.output.1)) { keys.append(String(match.output.1)) }
    }
    #expect(
      keys == [
        "members", "name", "address", "http_port", "status", "incarnation", "generation", "value", "text",
        "last_heard_ms",
        "rtt_ms", "convergence", "self", "stamp", "current", "behind", "unheard", "sets", "contested_writes",
        "lost_writes",
        "restored_writes", "unknown_writes",
        "recent_losses", "write", "winner", "noticed", "local_health",
      ])
  }
}
