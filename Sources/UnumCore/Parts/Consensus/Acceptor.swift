// The acceptor of Paxos: a voter's durable state. It always responds with the record that its disk has synced, so no
// response can be true now and false after a power cut.
//
// One record is on its way to the disk at a time, always the newest. The stamp that the node shows is stored with it,
// because storing that separately would sync twice in each round.

struct Acceptor: Equatable, Sendable {
  /// The record that the disk has.
  private(set) var synced: VoterRecord
  /// The latest record, which the disk may not have yet.
  private(set) var record: VoterRecord
  private var inFlight: VoterRecord?
  /// The seats that are owed a vote once the latest record is synced.
  private var seatsAwaitingVote: [Int] = []
  /// The shown stamp as it was last sent to the disk.
  private var storedStamp: Stamp
  /// The shown stamp that the disk has, which the node would show after a restart.
  private(set) var syncedStamp: Stamp
  /// When to store the shown stamp even if the record has not changed.
  private var storeAt = Instant.distantFuture
  /// When the record in flight went to the disk.
  private var storingSince = Instant.distantFuture
  private var lastSyncDuration = Duration.zero
  /// When to tell the other parts that the disk hangs. `health` reports that sooner, after `maximumSyncTime`.
  private var diskDeadline = Instant.distantFuture
  private var hasFailed = false
  private let maximumSyncTime: Duration
  private let diskTimeout: Duration

  init(_ record: VoterRecord, shown: Stamp, _ settings: Settings) {
    synced = record
    self.record = record
    storedStamp = shown
    syncedStamp = shown
    maximumSyncTime = settings.maximumSyncTime
    diskTimeout = settings.diskTimeout
  }

  mutating func prepare(_ ballot: Ballot, from seat: Int, into output: inout ConsensusOutput) {
    record.promised = max(record.promised, ballot)
    vote(to: seat, into: &output)
  }

  mutating func accept(_ state: ConsensusState, in ballot: Ballot, from seat: Int, into output: inout ConsensusOutput) {
    let isNewer = (ballot, state.round) > (record.accepted, record.state.round)
    if ballot >= record.promised, isNewer {
      record.promised = ballot
      record.accepted = ballot
      record.state = state
    }
    vote(to: seat, into: &output)
  }

  /// Sends our vote at once if the disk has the latest record, and otherwise after the sync.
  private mutating func vote(to seat: Int, into output: inout ConsensusOutput) {
    if record == synced { return output.send(.vote(synced), to: seat) }
    if !seatsAwaitingVote.contains(seat) { seatsAwaitingVote.append(seat) }
  }

  func health(at now: Instant) -> DiskHealth {
    if hasFailed { return .failed }
    if inFlight != nil, now - storingSince >= maximumSyncTime { return .hung }
    return .working
  }

  /// When a round that began at `start` should have ended, given our own disk's speed.
  func expectedRoundEnd(startedAt start: Instant) -> Instant {
    if inFlight != nil { return storingSince + maximumSyncTime }
    return start + lastSyncDuration * Acceptor.syncsPerRound
  }

  var deadline: Instant { inFlight == nil ? storeAt : diskDeadline }

  /// Begins a store if the disk is idle, and either the record has changed or the shown stamp is due.
  mutating func advance(shown: Stamp, timeLeft: Duration? = nil, at now: Instant, into outbox: inout Outbox) {
    if diskDeadline <= now {
      diskDeadline = .distantFuture
      outbox.tell(.diskHangs)
    }
    guard !hasFailed, inFlight == nil else { return }
    if shown != storedStamp { storeAt = min(storeAt, now + Acceptor.stampDelay) }
    guard record != synced || storeAt <= now else { return }
    precondition(record.identity == synced.identity, "a running voter keeps its disk")
    precondition(record.promised >= synced.promised, "a promise never falls")
    precondition(!synced.isNewer(than: record), "the accepted ballot and round never fall")
    // Not a precondition, because a record that was read from the disk has not been checked for this.
    assert(record.accepted <= record.promised, "to accept a ballot is to promise it")
    inFlight = record
    storedStamp = shown
    storeAt = .distantFuture
    storingSince = now
    diskDeadline = now + diskTimeout
    outbox.emit(.storeVotes(record, shown, timeLeft: timeLeft))
  }

  /// Makes the next `advance` store the shown stamp again, to update the time left on its timer.
  mutating func storeAgain(at now: Instant) {
    if !hasFailed { storeAt = now }
  }

  /// Skips `stampDelay`, because a client waits for this copy. A stamp that has gone to the disk needs no other sync.
  mutating func storeNow(shown: Stamp, at now: Instant) {
    if shown != storedStamp { storeAgain(at: now) }
  }

  mutating func storeCompleted(at now: Instant, into output: inout ConsensusOutput) {
    guard let stored = inFlight else { return }
    synced = stored
    syncedStamp = storedStamp
    lastSyncDuration = min(now - storingSince, maximumSyncTime)
    inFlight = nil
    diskDeadline = .distantFuture
    for seat in seatsAwaitingVote { output.send(.vote(synced), to: seat) }
    // If the record changed during the sync, the same seats get another vote after the next sync.
    if record == synced { seatsAwaitingVote.removeAll(keepingCapacity: true) }
  }

  /// Records a disk error. This is final: the acceptor votes for nothing new.
  mutating func storeFailed() {
    hasFailed = true
    inFlight = nil
    storeAt = .distantFuture
    diskDeadline = .distantFuture
  }

  /// How many syncs we allow for a round. A batch may wait for three: the previous round's, a shown stamp's, and its
  /// own. The fourth is a margin, because the other disks may be a little slower.
  private static let syncsPerRound = 4
  /// How long we defer storing a new shown stamp, so that it can share the next round's sync. A client that writes in a
  /// loop starts the next round within this time. A longer delay would leave the stored stamp stale for longer, and a
  /// restarted voter shows that stamp until it hears from another voter.
  private static let stampDelay: Duration = .milliseconds(100)
}
