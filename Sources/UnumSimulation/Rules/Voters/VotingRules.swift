// The guarantees of a cluster with voters: nobody sees what was not committed, clients get results in time, and one
// order explains all their results.
//
// We add each commit to the clients' history as if a client had read it. So even a write that no client saw needs an
// explanation, and no later read may return anything older. This artificial read ends when a node shows the commit, or
// when the voters have learnt that their syncs finished. A paused voter learns that only when it resumes.

internal import UnumCore

/// The rules about agreed writes, for the whole cluster.
struct VotingRules {
  /// A request that its process has not completed yet.
  private struct PendingRequest {
    var request: RequestID
    /// The request's index in the history.
    var entry: Int
    var deadline: Instant
    /// The stamp that the node showed before the request came.
    var shown: Stamp
  }

  private struct BallotID: Hashable {
    var counter: UInt64
    var proposer: UInt64
  }

  private(set) var ledger: CommitLedger
  private(set) var history: ClientHistory
  /// The hosts whose process has not heard yet that its last sync has ended.
  private var awaitingSync: Set<Int> = []
  /// The commits that are not in the history yet, oldest first, each with the hosts that it still waits for.
  private var commits: [(stamp: Stamp, awaitingSync: Set<Int>)] = []
  /// The pending requests of each host, oldest first.
  private var pendingRequests: [[PendingRequest]]
  /// A counter that orders starts, results and commits. Simulated time cannot order events within one microsecond.
  private var logicalTime = 0
  /// The process of each host, identified by the `logicalTime` of its start.
  private var processIDs: [Int]
  /// The process that began each ballot.
  private var authors: [BallotID: Int] = [:]
  private let cluster: UInt64
  private let settings: Settings
  /// When each host's process started, and whether it says that it is ready.
  private var startTimes: [Int: Instant] = [:]
  private var ready: Set<Int> = []

  init(initial: Stamp, hosts: Int, _ settings: Settings) {
    self.settings = settings
    processIDs = Array(repeating: 0, count: hosts)
    cluster = Hash.of(settings.clusterIdentity)
    ledger = CommitLedger(initial: initial)
    history = ClientHistory(initial: initial)
    pendingRequests = Array(repeating: [], count: hosts)
  }

  /// Records a new process, and checks its stamp. The clients of the previous one never get a result.
  mutating func processStarted(_ host: Int, with stamp: Stamp, at time: Instant, _ findings: inout ViolationCollector) {
    pendingRequests[host] = []
    stopAwaitingSync(host)
    processIDs[host] = nextLogicalTime()
    startTimes[host] = time
    ready.remove(host)
    if !ledger.isCommitted(stamp) { findings.broken(.onlyCommittedIsShown, "starts with \(stamp)") }
  }

  /// Notes that a disk has synced this record. Returns whether that commits its stamp for the first time.
  mutating func markSynced(_ record: VoterRecord, on host: Int, _ findings: inout ViolationCollector) -> Bool {
    awaitingSync.insert(host)
    let isNewCommit = ledger.markSynced(record, &findings)
    guard isNewCommit else { return false }
    commits.append((record.state.stamp, awaitingSync))
    return true
  }

  private mutating func stopAwaitingSync(_ host: Int) {
    awaitingSync.remove(host)
    for index in commits.indices { commits[index].awaitingSync.remove(host) }
  }

  /// Adds a read for each commit that has become visible: its voters know of their syncs, or it is not above `shown`.
  private mutating func addCommitsToHistory(through shown: Stamp) {
    while let oldest = commits.first, oldest.awaitingSync.isEmpty || oldest.stamp <= shown {
      let stamp = commits.removeFirst().stamp
      let end = nextLogicalTime()
      // The negative start puts the beginning of this read before every other operation.
      history.entries.append(.init(ConsensusOperation(.read), start: -end, end: end, outcome: .done(stamp)))
    }
  }

  /// Checks a step. `shown` is the stamp that was published before the step, and `disk` is the identity of the node's
  /// disk, if it votes.
  mutating func check(_ step: Step, shown: Stamp, disk: UInt64?, _ findings: inout ViolationCollector) {
    checkTime(step, &findings)
    if let disk, !ledger.hasSeated(disk) { checkReadinessWithoutSeat(step, &findings) }
    switch step.event {
    case .writeRequested(let write, let request):
      recordRequest(
        ConsensusOperation(write.change, if: write.condition), request, within: write.timeLimit, shown, step)
    case .readRequested(let request, let timeout):
      recordRequest(ConsensusOperation(.read), request, within: timeout, shown, step)
    case .stored: stopAwaitingSync(step.host)
    default: break
    }
    addCommitsToHistory(through: step.shownStamp)
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp), .notify(_, let stamp, _): checkShown(stamp, &findings)
      case .send(let bytes, _):
        // `Stamp.minimum` is a placeholder for a timed stamp that does not fit into the datagram.
        if let stamp = DatagramPreview(bytes)?.stamp, stamp != step.shownStamp, stamp != .minimum {
          checkShown(stamp, &findings)
        }
      case .storeVotes(let votes, _, _):
        let storesPromise = votes.promised > votes.accepted
        if storesPromise { checkBallots(in: step, &findings) }
      // A write that waits for copies is agreed when its wait begins, or when it gets a receipt without waiting.
      case .accepted(let request, let stamp): recordResult(request, with: .done(stamp), step, &findings)
      case .complete(let request, .copied(let receipt)):
        recordResult(request, with: .done(receipt.stamp), step, &findings)
      case .complete(let request, let result): recordResult(request, with: result, step, &findings)
      default: break
      }
    }
  }

  /// Checks the whole history. Once is enough, at the end: no later event can make up for a flaw.
  func checkHistory(_ findings: inout ViolationCollector) {
    // Add the remaining commits to a copy, because the run may go on.
    var rules = self
    let greatestCommit = commits.map(\.stamp).max() ?? .minimum
    rules.addCommitsToHistory(through: greatestCommit)
    let history = rules.history
    guard let flaw = history.flaw else { return }
    let isOnlyNotAppliedWrong = history.treatingNotAppliedAsUnknown.flaw == nil
    let rule: ViolationError.Rule = isOnlyNotAppliedWrong ? .notAppliedIsTrue : .historyIsLinearizable
    findings.broken(rule, flaw)
  }

  private func checkShown(_ stamp: Stamp, _ findings: inout ViolationCollector) {
    guard !ledger.isCommitted(stamp) else { return }
    findings.broken(.onlyCommittedIsShown, "shows \(stamp), and the disks have decided \(ledger.stamp)")
  }

  /// Checks that a voter that never had a seat is ready only after it has timed out waiting for a sign of the
  /// bootstrap. We check only at `.timePassed`, because in other steps the node may have put off its timers.
  private mutating func checkReadinessWithoutSeat(_ step: Step, _ findings: inout ViolationCollector) {
    for case .publishState(let state) in step.effects {
      if state.unreadyReason == nil { ready.insert(step.host) } else { ready.remove(step.host) }
    }
    let isBootstrapped = ledger.last != nil
    guard isBootstrapped, step.event == .timePassed, ready.contains(step.host) else { return }
    let uptime = step.time - startTimes[step.host, default: step.time]
    let isBeforeTimeout = uptime < settings.consensusTimeout * VotingRules.fastClockFactor
    let knowsOfWrite = step.shownStamp > history.initial
    if isBeforeTimeout || knowsOfWrite { findings.broken(.readyOnlyWithSeat, "is ready, and never had a seat") }
  }

  /// Checks that no two processes begin the same ballot. The harm would be two proposals for one round, but trials
  /// rarely get that far, so we check the cause. Decoding is slow, so we look only at steps that store a promise, as a
  /// proposer does when it begins.
  private mutating func checkBallots(in step: Step, _ findings: inout ViolationCollector) {
    for case .send(let bytes, _) in step.effects {
      guard let message = try? Wire.decode(bytes, cluster: cluster) else { continue }
      guard case .consensus(.prepare(let ballot)) = message.body else { continue }
      let process = processIDs[step.host]
      let id = BallotID(counter: ballot.counter, proposer: ballot.proposer)
      let earlierAuthor = authors.updateValue(process, forKey: id)
      if let earlierAuthor, earlierAuthor != process {
        findings.broken(.decisionsAreFinal, "begins ballot \(ballot.counter), which another process began before")
      }
    }
  }

  /// Checks that no result is late. Time in which the process did not run does not count.
  private mutating func checkTime(_ step: Step, _ findings: inout ViolationCollector) {
    guard !pendingRequests[step.host].isEmpty else { return }
    for case .report(.stalled(let stall)) in step.effects {
      for index in pendingRequests[step.host].indices {
        let deadline = pendingRequests[step.host][index].deadline
        pendingRequests[step.host][index].deadline = deadline + stall * VotingRules.slowClockFactor
      }
    }
    guard let earliestDeadline = pendingRequests[step.host].lazy.map({ $0.deadline }).min() else { return }
    let lateness = step.time - earliestDeadline
    if lateness > .zero { findings.broken(.completedInTime, "an answer is \(lateness.formatted) late") }
  }

  private mutating func recordRequest(
    _ operation: ConsensusOperation, _ request: RequestID, within timeout: Duration?, _ shown: Stamp, _ step: Step
  ) {
    let timeout = timeout ?? settings.consensusTimeout
    // A delay below `stallThreshold` is not reported as a stall, so we always allow that much. Clocks also drift.
    let deadline = step.time + (timeout + settings.stallThreshold) * VotingRules.slowClockFactor
    pendingRequests[step.host].append(
      PendingRequest(request: request, entry: history.entries.count, deadline: deadline, shown: shown))
    history.entries.append(.init(operation, start: nextLogicalTime()))
  }

  private mutating func recordResult(
    _ request: RequestID, with result: RequestResult, _ step: Step, _ findings: inout ViolationCollector
  ) {
    guard let index = pendingRequests[step.host].firstIndex(where: { $0.request == request }) else { return }
    let pending = pendingRequests[step.host].remove(at: index)
    let entry = pending.entry
    history.entries[entry].end = nextLogicalTime()
    switch result {
    case .done, .conditionFailed, .overflow, .timerRunning, .notApplied, .unknown:
      history.entries[entry].outcome = result
    // These results also promise that the operation was not applied. The history ignores the reason, so any will do.
    case .overloaded, .notReady: history.entries[entry].outcome = .notApplied(.timeout)
    case .aboveCeiling, .copied, .notStored, .notAgreed, .noVoters, .noSize, .otherCluster:
      findings.broken(.resultsAreTrue, "an operation is answered with \(result)")
    }
    guard let stamp = history.entries[entry].stamp else { return }
    if stamp > ledger.stamp {
      findings.broken(.onlyCommittedIsShown, "answers \(stamp), and the disks have decided \(ledger.stamp)")
    }
    let isTooLow: Bool
    if history.entries[entry].hasWritten {
      isTooLow = stamp.generation <= pending.shown.generation
    } else {
      isTooLow = stamp < pending.shown
    }
    if isTooLow {
      findings.broken(.neverBelowShown, "answers \(stamp), and showed \(pending.shown) before the client asked")
    }
    if stamp > step.shownStamp {
      findings.broken(.resultsAreTrue, "answers \(stamp), and still shows \(step.shownStamp)")
    }
  }

  // Factors that allow for the drift of a host's clock.
  private static let slowClockFactor = 1.01
  private static let fastClockFactor = 0.99

  private mutating func nextLogicalTime() -> Int {
    logicalTime += 1
    return logicalTime
  }
}
