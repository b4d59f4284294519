import UnumCore

/// The times that the routes take in `?wait=` and `?timeout=`.
package enum WaitTime {
  /// The longest wait: more than proxies allow by default (a minute), but short enough that abandoned waits end.
  package static let maximumWait: Duration = .seconds(300)
  /// The allowed durations of a long poll, and of a write's wait for copies.
  package static let waitRange = Duration.zero...maximumWait
  /// The allowed values of `?timeout=` in a cluster with voters.
  package static let consensusTimeoutRange = Duration.milliseconds(1)...Settings.maximumConsensusTimeout
  /// How long a node waits for the stamp of `?seen=`. It is far longer than gossip takes, and yet short, because a
  /// proxy may try every node in turn.
  static let forSeen: Duration = .milliseconds(500)
}
