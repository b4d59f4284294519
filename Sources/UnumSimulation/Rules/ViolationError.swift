// The rules that a cluster must keep, and the report of a broken one.
//
// Each rule says one thing, so its name in a report says where to look. For each rule, `PlantedBugTests` plants a bug
// that no other rule finds.

package import UnumCore

/// A rule that was broken, when and by whom.
package struct ViolationError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The rules, grouped by when they are checked.
  package enum Rule: String, CaseIterable, Sendable {
    // After each step, whatever the network does.

    /// Published stamps only grow while a process runs.
    case stampsGrow
    /// A node publishes what it holds.
    case publishedIsHeld
    /// Nobody holds a stamp that nobody wrote, other than the end of a timed write.
    case stampsAreWritten
    /// Each request of a client gets exactly one result, and a notify gets it at once.
    case completedOnce
    /// A node accepts the value that the client asked for, on top of the stamp that it held and of its timer's end.
    case resultsAreTrue
    /// With right clocks, no write replaces one that began after it was accepted. So no write is reported as
    /// overwritten, and no wait fails as overwritten.
    case laterWriteWins
    /// Whatever the wall clocks say, no wait is confirmed for a write that lost to an earlier one with another value.
    /// The tolerance is the time that the earlier write spent in datagrams.
    case waitsAreTrue
    /// A node reports within seconds that an earlier write, or one of unknown age, has replaced its last write.
    case lossIsTold
    /// A write is reported as overwritten only by an earlier write with another value, never by its own timer's end,
    /// and never twice.
    case lossIsTrue
    /// If a node has a disk, nobody sees its write before the disk has it, and the node's next process has it too.
    case writesAreStored
    /// No process claims to be authoritative (to know the cluster's value), is ready, or accepts a write, until it has
    /// heard from an authoritative process or has waited long enough for one. So a new process does not ignore the
    /// value of reachable members.
    case authorityIsEarned
    /// Without a size, no node with seeds begins with the initial value while one of them is silent, unless an
    /// authoritative member tells it that value.
    case noValueIsInvented
    /// A starting node shows readers no value while it asks for the cluster's, which it does for three seconds at most.
    case startersAskFirst
    /// No node takes a value that was written under another identity, and no written node changes its identity.
    case valuesStayApart
    /// A value that was written alone replaces no written value.
    case loneValueStaysOut
    /// No node writes on top of an outdated stamp if a reachable member's newer stamp has had time to arrive. A node
    /// that has restarted without seeds is exempt, because the others have to find it first.
    case writesAreOnTop
    /// No datagram exceeds the size limit of its kind, or is sent to an unroutable address.
    case datagramSize
    /// An unverified peer gets no more bytes than it sent, and cannot make nodes send more than that to anybody else.
    case noAmplification
    /// A process sends no notify and hardly any datagrams to an address that has never responded to it, no matter who
    /// has mentioned the address.
    case reachedBeforeUsed
    /// No process sends more datagrams in a second than its limits and incoming requests allow.
    case trafficIsBounded
    /// The requests per second that one host gets from all members stay below a limit, whatever the cluster's size.
    case loadIsBounded
    /// No node is caught in a busy loop: after a few wake-ups at most, its next deadline is in the future.
    case deadlineMovesOn
    /// No event has too many effects.
    case effectsAreBounded
    /// Nodes list a member only if a process has really run at its address.
    case membersExist
    /// No node lists a member at a higher incarnation than the member, or a liar with a valid cookie, has announced.
    case incarnationsAreOwn
    /// The accuser that an accusation names has really made it.
    case accusationsAreOwn
    /// A node that no datagram reaches accuses nobody.
    case deafAccuseNobody
    /// A node that gets a newer first-hand record from an active member lists that member as alive: no lie survives its
    /// refutation.
    case firstHandClaimCounts
    /// A node marks a member dead only after suspecting it, and after enough of the node's own pings went
    /// unacknowledged. In a large cluster one such ping is enough, if another member has already declared the death.
    case deathIsProven
    /// If a node shows a stamp for a member, the member's process really held it. A node shows a member as behind only
    /// if it has heard from the member since the node's own stamp changed.
    case copiesAreShownTruly
    /// A receipt never overstates the copies of a write, in memory or on disks. It says "overwritten" only if that is
    /// true.
    case receiptsAreTrue
    /// If a node confirms a majority, more than half of all hosts held the write. So at most one side of a partition
    /// can confirm one.
    case majorityIsTrue
    /// Without a size, a wait for all members is not confirmed while one is dead and has not been replaced.
    case allCountsTheDead
    /// A datagram that decryption rejects changes no value and adds no member. A node that requires encryption accepts
    /// no unencrypted datagram.
    case encryptionHolds
    /// No node says twice that it is ready, or leaves without being asked.
    case lifeIsOrdered

    // With timed writes.

    /// No timed write ends before the fastest clock has counted its duration, from its first acceptance or its commit.
    case timersAreNeverEarly
    /// Without voters, a node ends a timed write when its countdown runs out, or within a second after a stall.
    /// So a running node is late by at most the time that the stamp took to reach it.
    case timersEndOnTime
    /// No node overstates the time left of a timer, in a datagram or on its disk (see `CountdownRules`). So no stall,
    /// restart or change of proposer restarts a countdown.
    case timeLeftIsTrue
    /// After the faults, a quorum of voters ends a timed write by itself.
    case timersEndWithQuorum

    // With voters, at any time.

    /// No node publishes, sends or returns a stamp before enough disks have synced it.
    case onlyCommittedIsShown
    /// No disk goes back on a promise or a vote.
    case votesAreKept
    /// A ballot has one proposer and one state for each round, and no commit contradicts another.
    case decisionsAreFinal
    /// No round follows the bootstrap until all voters have stored the bootstrap. A later round vacates or fills at
    /// most one seat, and only if the previous round was committed in the same ballot. To vacate a seat, a quorum of
    /// the other seats must have stored that previous round.
    case seatsChangeSafely
    /// An unverified peer's consensus message changes nothing, and gets no vote in response.
    case unverifiedPeersHaveNoVote
    /// Each operation completes within its timeout, not counting the time in which its process was stopped.
    case completedInTime
    /// One order of all operations explains all results and commits, and agrees with the order in time.
    case historyIsLinearizable
    /// An operation whose client was told "not applied" never takes effect.
    case notAppliedIsTrue
    /// Results never fall below the stamp that the node showed when the client asked: a write gets a higher generation,
    /// and a read gets at least that stamp. This holds even after a disk was restored from a copy.
    case neverBelowShown
    /// In a bootstrapped cluster, a voter whose disk never had a seat is not ready. The exception is a voter that knows
    /// of no write, and has timed out waiting for a sign of the bootstrap.
    case readyOnlyWithSeat
    /// No voter is ready, or authoritative, with a stamp older than one that was agreed before its start, unless an
    /// authoritative voter has told it that stamp.
    case votersConfirmFirst

    // After the faults, within a bound.

    /// Every node is ready.
    case readyInTheEnd
    /// A process that was asked to leave has gone.
    case leaveEnds
    /// Every node knows every other running node.
    case neverIsolated
    /// Written nodes have different identities only if their groups were started and written apart.
    case oneIdentity
    /// All nodes hold the same stamp.
    case oneValue
    /// A process's counters of overwritten and unknown writes agree with its reports.
    case lossesAreCounted
    /// No node lists a running member as suspect, dead or left.
    case aliveIsAlive
    /// No node lists a process that is not running as alive or suspect.
    case deadIsDead
    /// All nodes list each active member at its current incarnation.
    case newestLife

    // After that, on a quiet network.

    /// Nodes forget a departed member in time, and a node that slept does not bring it back.
    case deadAreForgotten

    /// Traffic is back at its idle level.
    case stormsEnd
    /// Any node accepts a write, and the write stays.
    case writable
    /// If a quorum of the newest state's seats can talk, operations succeed on every node that reaches them, and all
    /// show the last commit.
    case consensusResumes
    /// While nobody writes, a read makes no disk sync.
    case readsNeedNoSync
    /// Within ten seconds each node of an idle cluster says who can vote, why the others cannot, and whether a write
    /// could be agreed.
    case votersAreShownTruly
    /// If the cluster has a size and more than half of its nodes run, each of them confirms a majority for its write.
    case majorityIsReached
    /// Every node learns that all members hold its stamp. Its status says so, and shows each member's alarms correctly.
    case allAreCurrent
    /// All nodes keep agreeing, and nobody is accused.
    case quiescent
    /// Most nodes know that a node has left before anybody finds it dead.
    case goodbyeIsHeard

    /// The rules that hold only as long as no disk forgets a vote.
    static let needingDurableVotes: Set<Rule> = [
      .votesAreKept, .decisionsAreFinal, .seatsChangeSafely, .historyIsLinearizable, .notAppliedIsTrue,
      .timersAreNeverEarly, .votersConfirmFirst,
    ]
  }

  package var rule: Rule
  package var host: Int
  package var time: Instant
  package var detail: String

  package var description: String {
    "\(rule.rawValue) broken by n\(host) at \(time.description): \(detail)"
  }
}
