/// The deadlines of a client that do not follow from its timeout. Only tests change them.
package struct ClientTuning: Sendable {
  /// The silence after which a watch's stream is dead. A node sends a heartbeat every 4 s, so two have been missed.
  package var watchTimeout: Duration = .seconds(9)
  /// The time between a named watch's heartbeats: a third of the 45 s for which a node counts each.
  package var heartbeatInterval: Duration = .seconds(15)
  /// How long a node's reported state is trusted. A node takes longer than this to notice that it is cut off.
  package var stateLifetime: Duration = .seconds(1)
  /// How long an address may be silent before the next one is probed beside it. It is the minimum that RFC 8305
  /// recommends in section 5. A write to a known cluster waits a tenth of it (see `Failover`).
  package var probeDelay: Duration = .milliseconds(100)
  /// How long to ask again before an unready node's value is used. A normal start takes 4 s at most.
  package var readinessTimeout: Duration = .seconds(5)
}
