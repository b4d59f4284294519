// What one part finds out, and others need to know.
//
// Parts never call each other. They put news into the outbox, and `Node.passOn` routes it to the parts that need it.

/// A finding of one part.
enum News: Equatable, Sendable {
  /// A member became active.
  case arrived(Address)
  /// A member is dead, or has left.
  case gone(Address, isDead: Bool)
  /// An active member has another state or incarnation.
  case changed(Address)
  /// The other members should hear this claim.
  case rumour(Rumour)
  /// We have listed a member for the first time, and do not merely presume it.
  case newcomer(Rumour)
  /// A member's datagram says that nodes run at addresses that we do not list as active. Unless we pulled that, all
  /// members hear it now.
  case hints([Record], by: Address, isPulled: Bool)
  /// The sample of a member's hints has answered, so we may list this one too.
  case presumed(Record, by: Address)
  /// Something about a listed member is in question, because of what another member says or by our own choice (nil).
  case doubt(Address, by: Address?)
  /// A helper reaches a node that does not answer us.
  case reachedByHelper(Address, incarnation: UInt64, helper: Address)
  /// We keep connections to these members from now on.
  case monitoringBegan([Address])
  /// We hold another stamp.
  case stampChanged(PushCause)
  /// A member has sent us, for the first time, the stamp that we hold already.
  case stampRepeated
  /// The voters have committed this stamp, in a round that we proposed or another did.
  case agreed(Stamp, isOurs: Bool)
  /// The outcome of a client's operation. It is news so that the client is answered after its stamp is shown.
  case decided(RequestID, Answer)
  /// The time of this stamp is up, and the voters have yet to agree on its end. It is told again until they have.
  case timerExpired(Stamp)
  /// The disk should get the time that is left of the stamp's timer.
  case timeLeftDue
  /// The disk has not answered for `Settings.diskTimeout`.
  case diskHangs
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
struct Rumour: Equatable, Sendable {
  var address: Address
  var incarnation: UInt64
  var state: Record.State
  /// The accuser, when the state is suspect or dead.
  var accuser: Address?
  /// Whether the accuser has evidence. For a suspect we send what its suspicion says by then.
  var hasEvidence = false
}

extension Rumour {
  /// The claim that a record makes.
  init(_ record: Record, accuser: Address?, hasEvidence: Bool = false) {
    self.init(
      address: record.address, incarnation: record.incarnation, state: record.state, accuser: accuser,
      hasEvidence: hasEvidence)
  }
}
