// The standing faults of a node. A kind's bit on the wire is the position of its case, so add cases only at the end.

/// A standing fault of one node that an operator must fix. It ends by itself when its cause is gone.
public struct Alarm: Codable, Equatable, Sendable {
  /// The alarms of this release.
  @nonexhaustive public enum Kind: CaseIterable, Sendable {
    /// The node's disk has reported an error, or hangs.
    case diskFailed
    /// The voters cannot agree on this node's writes.
    case noQuorum
    /// The node is a voter whose disk has no seat.
    case noSeat
    /// Members cannot reach the node at its advertised address.
    case addressUnreachable
    /// The node's machine refuses to send its datagrams.
    case sendRefused
    /// The node's active members are not a majority, so it is ``Readiness/alone``, or still waits for the value.
    case cutOff
    /// A seed has another cluster's name, another key, or another version of the protocol.
    case seedIncompatible
    /// The node cannot force writes (see ``Write/isForced``): its clock is unset, or is behind the stamp's generation.
    case cannotForce
    /// A client that watches the node reports that it cannot apply the value.
    case watchFailing
    /// The node has refused a new file of secrets, and goes on with the old content.
    case secretsRefused
    /// The node's certificate expires soon, has expired, or is not valid yet.
    case certificateExpiring
    /// The node accepts more than one key, or accepts unencrypted datagrams although it has a key.
    case keyChangeUnfinished
    /// The node cannot use a file of its data directory, or a probe of its disk hangs, so the next write may fail.
    case diskDegraded
    /// A watch that the node was told to expect is not connected to it, or hangs.
    case watchMissing
    /// Two active members have the same voter's name.
    case duplicateVoter
    /// Nobody has written yet, and a member has started with another value than the node.
    case initialValuesDiffer
    /// A member accepts the node's notifies, but a firewall or a different key blocks the datagrams between them.
    case gossipBlocked
  }

  /// The name of ``kind``. An alarm from a later release, whose kind the reporting node does not know, gets a numbered
  /// name such as `alarm_17`.
  public var name: String
  /// What exactly is wrong, as a clause without a full stop. It is nil for an alarm of another member.
  public var detail: String?
  /// What to do, as a sentence without its last full stop.
  public var remedy: String

  /// The kind of the alarm; nil for one that only a later release knows.
  public var kind: Kind? { Kind.allCases.first { $0.name == name } }

  /// Makes an alarm of this node. `remedy` replaces the default remedy of the kind, if the caller has better advice.
  package init(_ kind: Kind, _ detail: String, remedy: String? = nil) {
    name = kind.name
    self.detail = detail
    self.remedy = remedy ?? kind.remedy
  }

  /// Makes an alarm of another member.
  package init(name: String) {
    self.name = name
    let kind = Kind.allCases.first { $0.name == name }
    remedy = kind?.remedy ?? "Ask that member, which runs a later release, for its status"
  }

  /// The page that remedies refer to for a recovery. The steps of a recovery do not fit in a remedy, and skipping any
  /// is unsafe. The Debian package installs the page here. In the repository it is `deploy/docs/Runbooks.md`.
  package static let runbooks = "/usr/share/doc/unum/deploy/docs/Runbooks.md"

  /// The name and the detail, as in `Alarm cut_off: 2 of 5 members are active`.
  package var headline: String {
    guard let detail else { return "Alarm \(name)" }
    return "Alarm \(name): \(detail)"
  }
}

extension Alarm.Kind {
  /// The opening of each remedy that tells the operator how to connect two nodes. That advice is wrong after a
  /// recovery, when the nodes of the old cluster must stay apart from the new ones.
  package static let afterRecovery =
    "After a recovery, stop the old cluster's nodes, as \(Alarm.runbooks) says. Otherwise"

  /// The level in the log.
  package enum Level { case warning, error, critical }

  /// The delay for faults that also appear, for up to four seconds, during a normal start or stop.
  private static let transientFaultDelay: Duration = .seconds(5)

  /// The alarm's name in the log, in JSON and in metrics.
  public var name: String { specification.name }

  package var remedy: String { specification.remedy }

  /// The constants of this kind. `delay` is how long the fault must last before the alarm is raised. `remedy` is
  /// general advice, which must make sense without the alarm's `detail`.
  package var specification: (name: String, delay: Duration, level: Level, remedy: String) {
    switch self {
    case .diskFailed:
      (
        "disk_failed", .zero, .critical,
        "Repair the disk. After an error, restart the node too; a disk that only hangs is used again when it answers"
      )
    case .noQuorum:
      (
        "no_quorum", Self.transientFaultDelay, .error,
        "Start the voters that are away, let UDP pass to those that are cut off, or repair their disks. If a majority "
          + "is gone for good, follow \(Alarm.runbooks)"
      )
    case .noSeat:
      (
        "no_seat", Self.transientFaultDelay, .warning,
        "Start a majority of the other voters, and stop any second node with this voter's name"
      )
    case .addressUnreachable:
      (
        "address_unreachable", .zero, .error,
        "Let UDP through to the advertised address, or advertise one that leads to the node"
      )
    case .sendRefused:
      (
        "send_refused", Self.transientFaultDelay, .warning,
        "Check the machine's firewall and routes, and the address that the node binds"
      )
    case .cutOff:
      (
        "cut_off", Self.transientFaultDelay, .warning,
        "Start the missing nodes, and check the seeds and UDP. If they are gone for good, state the new size"
      )
    case .seedIncompatible:
      (
        "seed_incompatible", .zero, .error,
        "\(Self.afterRecovery) give both nodes the same cluster name, voters and keys, or remove that seed"
      )
    case .cannotForce:
      (
        "cannot_force", .zero, .warning,
        "Correct the clocks of all nodes. Writes stay plain until the time that the node's own status names. If that is "
          + "too far off, follow \(Alarm.runbooks)"
      )
    case .watchFailing:
      (
        "watch_failing", .zero, .warning,
        "Fix the command or the file of that watch. Its node's own status names it, and its log says why"
      )
    case .secretsRefused:
      ("secrets_refused", .zero, .warning, "Fix the file; the node's log says what is wrong with it")
    case .certificateExpiring:
      ("certificate_expiring", .zero, .warning, "Renew the certificate's files, which the node takes without a restart")
    case .keyChangeUnfinished:
      (
        "key_change_unfinished", .zero, .warning,
        "When all members use the new key, leave only that key in each key file, and require encryption"
      )
    case .diskDegraded:
      ("disk_degraded", .zero, .error, "Repair the disk or the data directory before a write needs it")
    case .watchMissing:
      (
        "watch_missing", Self.transientFaultDelay, .warning,
        "Start the watch that the node's own status names. If it runs, check its name, its log for a refused token, "
          + "and whether it is paused or its output hangs"
      )
    case .duplicateVoter:
      (
        "duplicate_voter", Self.transientFaultDelay, .error,
        "Stop the newer node with that voter's name. If its data directory is a copy, never start it on that again"
      )
    case .initialValuesDiffer:
      (
        "initial_values_differ", Self.transientFaultDelay, .warning,
        "Write a value, and give all nodes the same initial value"
      )
    case .gossipBlocked:
      (
        "gossip_blocked", Self.transientFaultDelay, .warning,
        "Let UDP pass between the nodes, in both directions, and give all nodes the same keys"
      )
    }
  }
}
