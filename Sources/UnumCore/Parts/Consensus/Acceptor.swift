// The acceptor of Paxos: a voter's durable state. Whatever it is asked, it answers with the record that its disk has
// synced, so no answer can be true now and false after a power cut.
//
// One record is on its way to the disk at a time, always the newest. The stamp that the node shows is stored with it.
// Rejected: storing that stamp by itself, which would sync twice in each round.

/// Promises, accepts, and keeps both on the disk.
struct Acceptor: Equatable, Sendable {
  /// What the disk has.
  private(set) var synced: VoterRecord
  /// What it will have.
  private(set) var record: VoterRecord
  private var inFlight: VoterRecord?
  /// The seats that have asked, and not been answered with the latest record.
  private var owed: [Int] = []
  /// The last shown stamp that went to the disk, and when to store a later one although nothing else has changed.
  private var stamp: Stamp
  private var storeAt = Instant.distantFuture
  /// When the record on its way went to the disk.
  private var storingSince = Instant.distantFuture
  private var lastSyncTime = Duration.zero
  /// When the node gives up on a disk that has not answered, until it does.
  private var diskDeadline = Instant.distantFuture
  private var hasFailed = false

  init(_ record: VoterRecord, shown: Stamp) {
    synced = record
    self.record = record
    stamp = shown
  }

  mutating func prepare(_ ballot: Ballot, from seat: Int, into output: inout ConsensusOutput) {
    record.promised = max(record.promised, ballot)
    answer(seat, into: &output)
  }

  mutating func accept(_ state: ConsensusState, in ballot: Ballot, from seat: Int, into output: inout ConsensusOutput) {
    if ballot >= record.promised, (ballot, state.round) > (record.accepted, record.state.round) {
      record.promised = ballot
      record.accepted = ballot
      record.state = state
    }
    answer(seat, into: &output)
  }

  private mutating func answer(_ seat: Int, into output: inout ConsensusOutput) {
    if record == synced { return output.send(.vote(synced), to: seat) }
    if !owed.contains(seat) { owed.append(seat) }
  }

  // MARK: The disk

  func health(at now: Instant) -> DiskHealth {
    if hasFailed { return .failed }
    return inFlight != nil && now - storingSince >= Acceptor.longestSync ? .hung : .working
  }

  /// Until when the speed of our own disk explains that a wait for a round has not ended. A batch may have to wait for
  /// the round before it and for a stored stamp, and the other disks may be a little slower.
  func explainsWait(since start: Instant) -> Instant {
    inFlight == nil ? start + lastSyncTime * 4 : storingSince + Acceptor.longestSync
  }

  var deadline: Instant { inFlight == nil ? storeAt : diskDeadline }

  /// Hands the record to the disk if it lacks it, and has nothing else to do.
  mutating func advance(shown: Stamp, timeLeft: Duration? = nil, at now: Instant, into outbox: inout Outbox) {
    if diskDeadline <= now {
      diskDeadline = .distantFuture
      outbox.tell(.diskHangs)
    }
    guard !hasFailed, inFlight == nil else { return }
    if shown != stamp { storeAt = min(storeAt, now + Acceptor.stampDelay) }
    guard record != synced || storeAt <= now else { return }
    inFlight = record
    stamp = shown
    storeAt = .distantFuture
    storingSince = now
    diskDeadline = now + Settings.diskTimeout
    outbox.emit(.storeVotes(record, shown, timeLeft: timeLeft))
  }

  /// Stores the shown stamp although the disk has it, for the sake of the time that is left.
  mutating func storeAgain(at now: Instant) { if !hasFailed { storeAt = now } }

  mutating func stored(at now: Instant, into output: inout ConsensusOutput) {
    guard let stored = inFlight else { return }
    synced = stored
    lastSyncTime = min(now - storingSince, Acceptor.longestSync)
    inFlight = nil
    diskDeadline = .distantFuture
    for seat in owed { output.send(.vote(synced), to: seat) }
    if record == synced { owed.removeAll(keepingCapacity: true) }
  }

  /// The disk has reported an error. This is final: it votes for nothing new.
  mutating func storeFailed() {
    hasFailed = true
    inFlight = nil
    storeAt = .distantFuture
    diskDeadline = .distantFuture
  }

  /// A disk whose sync takes longer does not count towards a quorum until that has ended. With less, clients that would
  /// wait for slow disks would be refused; with more, the other voters would not know within ten seconds.
  private static let longestSync: Duration = .seconds(8)
  /// How long a shown stamp waits to be stored with the next round. A voter that restarts shows what it had stored
  /// until it hears from another, so this is short; but a client that writes one value after another never reaches this
  /// timeout.
  private static let stampDelay: Duration = .milliseconds(100)
}
