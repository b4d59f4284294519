// The configuration of a node, once options and environment are merged and checked.

package import UnumCore

/// Everything that an `Agent` needs to know.
package struct AgentConfiguration: Sendable {
  /// The address of the UDP socket. Port 0 takes any free one.
  package var bind: Address
  /// The address at which HTTP listens. Port 0 takes any free one.
  package var http: Address
  /// The address at which peers reach the node; if nil, the agent finds it (see `AdvertisedAddress`).
  package var advertise: GivenAddress?
  /// The member's name.
  package var name: String
  /// Names under which browsers may reach the node, besides IP addresses, `localhost` and its own name.
  package var allowedHosts: [String] = []
  /// What clients may do.
  package var access = AccessRules()
  /// The keys that seal datagrams and sign notifies; nil for a node that does neither.
  package var keys: KeyRing<ClusterKey>?
  /// The directory in which the node keeps its value; if nil, it keeps the value in memory.
  package var data: String?
  /// Whether to forget the members that the directory lists, because it may be a copy from another cluster.
  package var forgetsMembers = false
  /// The signer of notifies, if there are keys.
  var signatures: NotifySignatures? { keys.map { NotifySignatures($0, cluster: cluster) } }
  /// The protocol's settings, including the cluster's name, the seeds and the peers to notify.
  package var settings: Settings
  /// The cluster's name.
  package var cluster: String { settings.cluster }
  /// Seeds as written: `host`, `host:port`, `[v6]:port`.
  package var seeds: [String] { settings.seeds }
  /// More peers to post `/notify` to, as written: `host` or `host:port` (HTTP; the default port is 8080).
  package var notify: [String] { settings.notifyPeers }
  /// How many bytes to spend on recording recent events for `/trace`; 0 records nothing.
  package var traceMemory = AgentConfiguration.usualTraceMemory
  /// Limits on what clients may cost.
  package var limits = HTTPLimits()
  /// How long a stop may take.
  package var stopTimes = StopTimes()

  /// Enough for ten minutes of a quiet node, or one second of a node under full load. With less, the minute before a
  /// partition would be gone by the time somebody asks.
  package static let usualTraceMemory = 8 << 20

  package init(
    bind: Address, http: Address, advertise: GivenAddress? = nil, name: String, cluster: String = "unum",
    seeds: [String] = [], notify: [String] = [], settings: Settings = Settings()
  ) {
    self.bind = bind
    self.http = http
    self.advertise = advertise
    self.name = name
    self.settings = settings
    (self.settings.cluster, self.settings.seeds, self.settings.notifyPeers) = (cluster, seeds, notify)
  }
}

/// The time of each step of a stop. All but the first are limits, which together are the promised five seconds. Tests
/// allow more, so that they do not fail when the machine is busy.
package struct StopTimes: Sendable {
  /// How long the node keeps serving after `/readyz` has turned to 503. Load balancers need that long to send clients
  /// elsewhere; a node without a load balancer needs none.
  package var lameDuck: Duration = .zero
  /// The limit for requests in progress. A client that needs longer is not just waiting for an integer.
  package var drain: Duration = .seconds(2)
  /// The limit for announcing the leave: the node takes a second at most, and the other second is for a busy machine.
  package var leave: Duration = .seconds(2)
  /// The limit for the last stamp to reach the disk, which takes milliseconds. A hung disk cannot delay the stop any
  /// longer.
  package var disk: Duration = .seconds(1)

  package init() {}
}
