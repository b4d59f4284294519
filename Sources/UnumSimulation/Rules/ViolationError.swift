// The rules that a cluster must keep, and the report of a broken one.
//
// Each rule says one thing, so that its name in a report says where to look, and so that we can plant a bug for each
// that no other rule finds (`PlantedBugTests`).

package import UnumCore

/// A rule that was broken, when and by whom.
package struct ViolationError: Error, Equatable, Sendable, CustomStringConvertible {
  /// The rules for each step, for the end of the faults, and for the quiet after that.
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
    /// A node accepts the value that the client asked for, on top of the stamp that it held.
    case resultsAreTrue
    /// A forced write is above every stamp that was written before it on any host, and is not ahead of its node's
    /// clock. A node makes a plain write instead only if its clock is unset, or its own stamp is ahead.
    case forcedWritesWin
    /// When another value takes the generation of a write, the node that accepted the write reports it as overwritten.
    case lossIsTold
    /// No write is reported as overwritten by a write that was made on top of it, or reported twice.
    case lossIsTrue
    /// If a node has a disk, nobody sees its write before the disk has it, and the node's next process has it too.
    case writesAreStored
    /// No process claims to be authoritative, or accepts a write, until it has heard from an authoritative process or
    /// has waited long enough for one. So a new process does not ignore the value of reachable members.
    case authorityIsEarned
    /// A node that accepts a client's write knows every stamp that a member within reach has held for longer than
    /// spreading takes. One that has restarted without seeds may not: the others have to find it first.
    case writesAreOnTop
    /// No datagram is longer than its kind may be, or goes where none can arrive.
    case datagramSize
    /// An unverified peer gets no more bytes than it sent, and cannot make nodes send more than that to anybody else.
    case noAmplification
    /// An address that has never responded to a process gets no notify and hardly any datagrams from it, whoever names
    /// it.
    case reachedBeforeUsed
    /// No process sends more datagrams in a second than its limits and incoming requests allow.
    case trafficIsBounded
    /// All members together ask no host more than a fixed number of times a second, however many they are.
    case loadIsBounded
    /// Deadlines move on: after a node has run its timers nothing is due, after a few wake-ups at most.
    case deadlineMovesOn
    /// No event has too many effects.
    case effectsAreBounded
    /// Only addresses that a process had are members.
    case membersExist
    /// No node lists a member at an incarnation that nobody gave it.
    case incarnationsAreOwn
    /// No accusation names an accuser that did not make it.
    case accusationsAreOwn
    /// A node that no datagram reaches accuses nobody.
    case deafAccuseNobody
    /// A node that gets a newer first-hand record from an active member lists that member as alive: no lie survives its
    /// refutation.
    case firstHandClaimCounts
    /// No node marks a member dead unless it suspected it, and its own pings went unacknowledged often enough. In a
    /// large cluster once is enough, after another member has declared the death.
    case deathIsProven
    /// What a node shows about a member's copy is true: the member's process held that stamp, and a member that is
    /// shown as behind was heard since ours changed.
    case copiesAreShownTruly
    /// No client hears of more copies of its write than there are, in memory or on disks; a concurrent write is not a
    /// copy. And none hears that its write is overwritten when it is not.
    case receiptsAreTrue
    /// If a majority is confirmed, more than half of all hosts held the write, so only one side of a partition can.
    case majorityIsTrue
    /// A datagram that decryption rejects changes no value and adds no member. A node that requires encryption accepts
    /// no unencrypted datagram.
    case encryptionHolds
    /// No node says twice that it is ready, or leaves without being asked.
    case lifeIsOrdered

    // With timed writes.

    /// No timed write ends before the fastest clock has counted its duration, from its first acceptance or its commit.
    case timersAreNeverEarly
    /// Without voters, a running node ends a timed write when its countdown runs out, and a stopped one as it resumes.
    /// So it is late by no more than the time that the stamp took to reach it.
    case timersEndOnTime
    /// No node sends or stores more time left than follows from its disk, from the stamp's arrival, and from what
    /// members have told it. So no stall, restart or change of proposer restarts a countdown.
    case timeLeftIsTrue
    /// Without voters, a write on top of a timed one is above that one's end. With voters the history shows that.
    case endsUndoNoWrite
    /// No timed write is reported as overwritten by its own end.
    case endsAreNoCollisions
    /// After the faults, a quorum of voters ends a timed write by itself.
    case timersEndWithQuorum

    // With voters, at any time.

    /// No node publishes, sends or returns a stamp before enough disks have synced it.
    case onlyCommittedIsShown
    /// No disk goes back on a promise or a vote.
    case votesAreKept
    /// A ballot has one proposer and one state for each round, and no commit contradicts another.
    case decisionsAreFinal
    /// Nothing follows the bootstrap before all voters have it. Then a round vacates or fills one seat at most, on top
    /// of a commit of its own ballot; and it vacates a seat only if a quorum has stored that commit without it.
    case seatsChangeSafely
    /// An unverified peer's consensus message changes nothing, and gets no vote in response.
    case unverifiedPeersHaveNoVote
    /// Each operation completes within its timeout, not counting the time in which its process was stopped.
    case completedInTime
    /// One order of all operations explains all results and commits, and agrees with the order in time.
    case historyIsLinearizable
    /// That order needs no operation whose client was told "not applied".
    case notAppliedIsTrue
    /// A write gets a higher generation than its node showed when the client asked, and a read no lower stamp. This
    /// holds even after a disk was restored from a copy.
    case neverBelowShown
    /// A voter that knows of a write, or has just started in a bootstrapped cluster, is not ready before its disk has
    /// had a seat.
    case readyOnlyWithSeat

    // After the faults, within a bound.

    /// Every node is ready.
    case readyInTheEnd
    /// A process that was asked to leave has gone.
    case leaveEnds
    /// Every node knows every other running node.
    case neverIsolated
    /// All nodes hold the same stamp.
    case oneValue
    /// No process counts more of its writes as overwritten than it reported.
    case lossesAreReal
    /// Each write that was lost is counted by the process that accepted it, as overwritten or unknown.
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
    /// Every node learns that every other holds what it holds. A status shows that, and exactly the members' alarms.
    case allAreCurrent
    /// All nodes keep agreeing, and nobody is accused.
    case quiescent
    /// Most nodes know that a node has left before anybody finds it dead.
    case goodbyeIsHeard
    /// Replaying what a process saw in its last minute ends in the same node.
    case replaysAreExact

    /// The rules that hold only as long as no disk forgets a vote.
    static let needingDurableVotes: Set<Rule> = [
      .votesAreKept, .decisionsAreFinal, .seatsChangeSafely, .historyIsLinearizable, .notAppliedIsTrue,
      .timersAreNeverEarly,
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
