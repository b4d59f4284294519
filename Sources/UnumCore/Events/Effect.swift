// A node's output: everything that it wants done, named in the imperative. `Node.handle` returns effects in order, with
// datagrams last.

/// The receiver of a `/notify/<value>/<generation>`.
package enum NotifyTarget: Equatable, Sendable {
  /// The member with this UDP address, which names it in `Event.notifyDelivered`. `http`
  /// is where to post: the same IP address with its HTTP port.
  case member(Address, http: Address)
  /// The peer with this index in the list of extra peers (`--notify`).
  case peer(Int)
}

/// Something to be done.
package enum Effect: Equatable, Sendable {
  /// Send these bytes over UDP. They are never more than `Wire.maximumSize`, and may be lost.
  case send([UInt8], to: Address)
  /// Post the stamp and its lineage over HTTP.
  case notify(NotifyTarget, Stamp, Lineage)
  /// Keep the connections over which these members got notifies, and only these, for as long as they last. Pass in
  /// `Event.connectionEnded` when one ends and you did not close it.
  case keepConnections([Address])
  /// Open a connection to this member's HTTP port, pass in `Event.portAnswered`, and close it.
  case dial(Address, http: Address)
  /// Show this stamp to readers that bypass the node, before the node handles another event.
  case publish(Stamp)
  /// The same, although readers saw a greater stamp, which was accepted while the clock was wrong by years.
  case retract(Stamp)
  /// Tell those who follow the member list that it has changed.
  case publishMembers
  /// Mark the datagram that was just received as fresh: it answers a request of ours, so it is not a replay.
  case confirmFresh
  /// Keep this stamp on the disk, in place of the last one, and pass in `Event.stored` once it is safe from a power
  /// cut, or `Event.storeFailed`. The node asks for the next one only after that. A timed stamp comes with the
  /// time that is left, and again every minute.
  case store(Stamp, Lineage, timeLeft: Duration? = nil)
  /// The same from a voter, which never asks for `store`: its record, and the stamp that it shows.
  case storeVotes(VoterRecord, Stamp, timeLeft: Duration? = nil)
  /// Answer the client. Each request gets exactly one answer.
  case answer(RequestID, Answer)
  /// Look up the seed with this index in `Settings.seeds`, and pass in the result as `Event.resolved`.
  case resolve(seed: Int)
  /// Answer `/readyz` with this from now on.
  case readiness(DetailedNodeState)
  /// Report this to people.
  case report(Report)
  /// Leaving is done: `confirmed` members are known to have heard of it. Stop.
  case left(confirmed: Int)
}

/// Something that people want to know. It becomes a line of the log.
package enum Report: Equatable, Sendable {
  /// We adopted a stamp that another node wrote; `notifier` is the member's name, or the name in the notify.
  case valueChanged(from: Stamp, to: Stamp, notifier: String)
  /// This timed write has ended, and we hold its `end`. There is no `valueChanged` for that.
  case timerEnded(Stamp)
  /// We replaced a stamp above the ceiling with another one: our clock was wrong by years and has been set right.
  case stampGivenUp(Stamp, for: Stamp)
  /// Nobody has written, and this member started with another value than we did. Reported once for each incarnation.
  case initialValuesDiffer(name: String, Address, theirs: Int64, ours: Int64)
  /// This member's claim is so far above our clock that one of the two clocks is wrong by more than we tolerate.
  /// Reported at once, and then more and more rarely.
  case clocksDiffer(name: String, Address, by: Duration)
  /// For the first time, a member's datagram came from an address other than the one that it advertises.
  case memberElsewhere(name: String, Address, source: Address)
  /// This stamp replaced a write that this node accepted, and was not written on top of it.
  case writeOverwritten(Stamp, by: Stamp)
  /// This many writes that this node accepted may be lost: nobody can tell whether they led to this stamp.
  case writesUnknown(UInt64, since: Stamp)
  /// A member's status changed, or a member was seen for the first time (`from` is nil).
  case memberChanged(name: String, Address, from: MemberStatus?, to: MemberStatus, because: Reason)
  /// A dead or left member was forgotten.
  case memberForgotten(name: String, Address)
  /// The node is ready for the first time.
  case ready(Connectivity)
  /// The members and the state, every five seconds and after a change. Above 32 members, only those that changed since
  /// the last report are listed; `active` counts all active ones.
  case summary(members: [MemberSummary], active: Int, stamp: Stamp)
  /// This process did not run for this long. Nobody is accused because of it.
  case stalled(Duration)
  /// Another process says that our advertised address cannot be reached, or that someone else answers there.
  case advertisedAddressRefused(by: Address, AdvertisedAddressProblem)
  /// A member reaches us at our advertised address, which others had said was wrong; nil when nobody says so any more.
  case advertisedAddressReached(by: Address?)
  /// Seed number `seed` does not resolve. Reported at the first failure, and then more and more rarely.
  case seedUnresolved(seed: Int, failure: String)
  /// No seed has answered so far. Reported after 3 s, and then more and more rarely.
  case noSeedAnswered(attempts: Int)
  /// This node cannot learn the value from a node that may hold it, and waits. Reported at first, and then more and
  /// more rarely.
  case heldBack(IncompatiblePeer)
  /// The same, but this node went on alone: it has a value of its own, or was started with `--alone`.
  case goesOn(without: IncompatiblePeer)
  /// The wait for the value has timed out, but the node goes on waiting until it has met this many nodes, itself
  /// included.
  case withoutMajority(met: Int, needed: Int)
  /// A node has answered at a lost member's address, and this member, which we have never known, came right after it.
  /// They may be another cluster with the same name.
  case unknownGroup(through: Address, member: Address)
  /// More members are active than the cluster should have.
  case sizeTooSmall(size: Int)
  /// This member is dead by its datagrams, but answers notifies. Reported more and more rarely.
  case answersOnlyHTTP(name: String, Address)
  /// The disk failed, for this reason.
  case storeFailed(String)
  /// The disk had failed by not answering, and has now finished that sync.
  case storeRecovered
  /// With this incarnation we refuted a record of us that we did not make; it claimed this status.
  case refuted(MemberStatus, incarnation: UInt64)
  /// A change among the voters.
  case consensus(ConsensusReport)
}

/// Why a member's status changed.
package enum Reason: Equatable, Sendable {
  /// It is this node itself.
  case ourselves
  /// It joined: it answered at its advertised address.
  case joined
  /// A member told us about it.
  case told(by: Address)
  /// This member told us about it, and about another that has answered.
  case presumed(toldBy: Address)
  /// It answered again, or refuted an accusation.
  case refuted
  /// It did not answer our probe, direct or indirect.
  case probeFailed
  /// The connection to it ended, its port refuses another one, and it did not answer our pings.
  case connectionLost
  /// It stayed suspect until the suspicion expired, and our own pings stayed unanswered.
  case suspicionExpired(unansweredPings: Int)
  /// A member lost its connection to it. Since then its port has refused connections, and it has not answered our
  /// pings.
  case portRefused(unansweredPings: Int)
  /// It announced that it is leaving.
  case announced
}

/// One member in a line of the log.
package struct MemberSummary: Equatable, Sendable {
  package var name: String
  package var address: Address
  package var status: MemberStatus
  package init(name: String, address: Address, status: MemberStatus) {
    self.name = name
    self.address = address
    self.status = status
  }
}
