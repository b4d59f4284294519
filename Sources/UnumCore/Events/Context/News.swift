// Messages between the parts of a node, which never call each other. `Node.passOn` routes them from the outbox.

/// Something that one part has found out, and others need to know.
enum News: Sendable {
  /// A member became active.
  case arrived(Address)
  /// A member is dead, or has left.
  case gone(Address, isDead: Bool)
  /// A member with another name is about to arrive at this dead member's address.
  case displaced(NamedMember)
  /// An active member has another state or incarnation.
  case changed(Address)
  /// The other members should hear this claim.
  case rumour(Rumour)
  /// We have listed a member for the first time, other than through `presumed`.
  case newcomer(Rumour)
  /// A member reports running nodes that we do not list as active. `isPulled` means that we asked for the records;
  /// otherwise all members are receiving them at about the same time.
  case hints([Record], by: Address, isPulled: Bool)
  /// A random sample of a member's hints has acknowledged our pings, so we may list this hint without verifying it.
  case presumed(Record, by: Address)
  /// A second member has reported this newcomer, so we may list it while our own pings verify it.
  case corroborated(Record, by: Address)
  /// A corroborated member has missed the pings that were to verify it.
  case verificationFailed(Address)
  /// A listed member should be verified again. `by` is the member whose claim raised the doubt; nil if there was no
  /// claim.
  case verificationNeeded(Address, by: Address?)
  /// A helper reaches a node that does not acknowledge our pings.
  case reachedByHelper(Address, incarnation: UInt64, helper: Address)
  /// This monitored member needs a notify, which opens our connection to it, or keeps the connection from going idle.
  case notifyDue(Address)
  /// The stamp that we hold has changed.
  case stampChanged(PushCause)
  /// A member that we did not know to hold our stamp has sent us that stamp.
  case stampRepeated
  /// We have accepted a forced write, so we know the value.
  case writeForced
  /// A client needs the voters to decide this operation.
  case operationRequested(ConsensusOperation, RequestID, within: Duration?)
  /// The voters have committed this stamp; `isOurs` if we proposed the round.
  case agreed(Stamp, isOurs: Bool)
  /// The result of a client's operation. It is news, not an effect, so that the stamp is published before the client
  /// gets the result.
  case decided(RequestID, RequestResult)
  /// This stamp's timer has expired. The news is repeated until the voters have agreed on its end.
  case timerExpired(Stamp)
  /// The time left on the stamp's timer should be stored again.
  case timeLeftDue
  /// A client waits, here or at a member, until our disk has the stamp that we hold.
  case storedCopyWanted
  /// The disk has not responded for `Settings.diskTimeout`.
  case diskHangs
  /// This voter's disk has synced, and the node would show this stamp after a restart.
  case storedWithVotes(Stamp)
}

/// Where a stamp that is pushed has come from.
enum PushCause: Sendable {
  /// A write from one of our clients, which nobody else knows of yet.
  case write
  /// A newer stamp from anywhere else.
  case stamp
  /// A stamp that its writer sends to all members.
  case directMail
}

/// One claim about one member, to be passed on.
struct Rumour: Sendable {
  var address: Address
  var incarnation: UInt64
  var state: Record.State
  /// The accuser, when the state is suspect or dead.
  var accuser: Address?
  /// Whether the accuser has evidence. This is ignored for a suspect: we look up the suspicion's evidence when the
  /// rumour is sent.
  var hasEvidence = false
}

extension Rumour {
  init(_ record: Record, accuser: Address?, hasEvidence: Bool = false) {
    self.init(
      address: record.address, incarnation: record.incarnation, state: record.state, accuser: accuser,
      hasEvidence: hasEvidence)
  }
}
