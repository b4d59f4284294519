// The standing faults of a node. A kind's bit on the wire is the position of its case, so add cases only at the end.

/// A standing fault of one node that an operator must mend. It ends by itself when its cause is gone.
public struct Alarm: Codable, Equatable, Sendable {
  /// The alarms of this release. The raw value is the alarm's name in the log, in JSON and in metrics.
  @nonexhaustive public enum Kind: String, CaseIterable, Sendable {
    /// The node's disk has reported an error, or hangs.
    case diskFailed = "disk_failed"
    /// The voters cannot agree on this node's writes.
    case noQuorum = "no_quorum"
    /// The node is a voter whose disk has no seat.
    case noSeat = "no_seat"
    /// Members cannot reach the node at its advertised address.
    case addressUnreachable = "address_unreachable"
    /// The node's machine refuses to send its datagrams.
    case sendRefused = "send_refused"
    /// The node's active members are no majority; see ``Readiness/alone``.
    case cutOff = "cut_off"
    /// A seed has another cluster's name, another key, or another version of the protocol.
    case seedIncompatible = "seed_incompatible"
    /// A forced write would only be a plain one, because the stamp is ahead of the clock, or the clock is unset.
    case cannotForce = "cannot_force"
    /// A client that watches the node reports that it cannot apply the value.
    case watchFailing = "watch_failing"
    /// The node has refused a new file of secrets, and goes on with the old content.
    case secretsRefused = "secrets_refused"
    /// The node's certificate is near its end, or outside its dates.
    case certificateExpiring = "certificate_expiring"
    /// The node accepts more than one key, or plain datagrams beside a key.
    case keyChangeUnfinished = "key_change_unfinished"
  }

  /// The raw value of ``kind``, or a number as in `alarm_17` if only the alarm's own node knows that kind.
  public var name: String
  /// The facts, as a clause without a full stop. Only the alarm's own node has them.
  public var detail: String?
  /// What to do, as a sentence without its last full stop.
  public var remedy: String

  /// The kind of the alarm; nil for one that only a later release knows.
  public var kind: Kind? { Kind(rawValue: name) }

  /// Makes an alarm of this node. `remedy` replaces the kind's own, where the facts allow better advice.
  package init(_ kind: Kind, _ detail: String, remedy: String? = nil) {
    name = kind.rawValue
    self.detail = detail
    self.remedy = remedy ?? kind.remedy
  }

  /// Makes an alarm of another member.
  package init(name: String) {
    self.name = name
    remedy = Kind(rawValue: name)?.remedy ?? "Ask that member, which runs a later release, for its status"
  }

  /// The page that remedies name for a recovery, whose steps are too many for a line, and unsafe if some are left out.
  package static let runbooks = "deploy/docs/Runbooks.md"

  /// The name and the facts, as in `Alarm cut_off: 2 of 5 members are active`.
  package var headline: String { "Alarm \(name)" + (detail.map { ": \($0)" } ?? "") }
}

extension Alarm.Kind {
  /// The exception to all advice that would join two nodes: a recovery has set them apart on purpose.
  package static let afterRecovery =
    "After a recovery, stop the old cluster's nodes, as \(Alarm.runbooks) says. Otherwise"

  /// What to do, for somebody who knows only the alarm's name.
  package var remedy: String {
    switch self {
    case .diskFailed:
      "Repair the disk. After an error, restart the node too; a disk that only hangs is used again when it answers"
    case .noQuorum:
      "Start the voters that are away, let UDP pass to those that are cut off, or repair their disks. If a majority "
        + "is gone for good, follow \(Alarm.runbooks)"
    case .noSeat: "Start a majority of the other voters, and stop any second node with this voter's name"
    case .addressUnreachable: "Let UDP through to the advertised address, or advertise one that leads to the node"
    case .sendRefused: "Check the machine's firewall and routes, and the address that the node binds"
    case .cutOff: "Start the missing nodes, and check the seeds and UDP. If they are gone for good, state the new size"
    case .seedIncompatible:
      "\(Self.afterRecovery) give both nodes the same cluster name, voters and keys, or remove that seed"
    case .cannotForce:
      "Correct the clocks of all nodes. Writes stay plain until the time that the node's own status names. If that is "
        + "too far off, follow \(Alarm.runbooks)"
    case .watchFailing:
      "Mend the command or the file of that watch. Its node's own status names it, and its log says why"
    case .secretsRefused: "Mend the file; the node's log says what is wrong with it"
    case .certificateExpiring: "Renew the certificate's files, which the node takes without a restart"
    case .keyChangeUnfinished:
      "When all members use the new key, leave only that key in each key file, and require encryption"
    }
  }
}
