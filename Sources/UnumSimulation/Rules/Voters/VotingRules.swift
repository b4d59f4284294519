// The guarantees of a cluster with voters: nobody sees what was not committed, clients are answered in time, and one
// order explains all their answers.
//
// Each commit enters the clients' history as a read that ends when the voters have heard of its syncs, which in a
// paused process takes a while, or when a node shows it. So a write that no client ever saw needs an explanation too,
// and a read must not be behind what the voters know of their disks.

internal import UnumCore

/// The rules about agreed writes, for the whole cluster.
struct VotingRules {
  /// A request that its process has not answered yet.
  private struct Waiting {
    var request: RequestID
    var entry: Int
    var deadline: Instant
    /// The stamp that the node showed before the request came.
    var shown: Stamp
  }

  private(set) var ledger: CommitLedger
  private(set) var history: ClientHistory
  /// The hosts whose process has not heard yet that its last sync has ended.
  private var unaware: Set<Int> = []
  /// The commits that are not in the history yet, oldest first, each with the hosts that have been unaware since.
  private var commits: [(stamp: Stamp, unaware: Set<Int>)] = []
  /// The unanswered requests of each host, oldest first.
  private var waiting: [[Waiting]]
  /// Counts starts, answers and commits. Virtual time would not order those of one microsecond.
  private var clock = 0
  /// The process of each host, and the one that began each ballot, by the `clock` of its start.
  private var processes: [Int]
  private var authors: [[UInt64]: Int] = [:]
  private let cluster: UInt64
  private let settings: Settings
  /// When each host's process started, and whether it says that it is ready.
  private var starts: [Int: Instant] = [:]
  private var ready: Set<Int> = []

  init(initial: Stamp, hosts: Int, _ settings: Settings) {
    self.settings = settings
    processes = Array(repeating: 0, count: hosts)
    cluster = Hash.of(settings.clusterIdentity)
    ledger = CommitLedger(initial: initial)
    history = ClientHistory(initial: initial)
    waiting = Array(repeating: [], count: hosts)
  }

  /// Records a new process, and checks its stamp. The clients of the previous one never get an answer.
  mutating func started(_ host: Int, with stamp: Stamp, at time: Instant, _ findings: inout ViolationCollector) {
    waiting[host] = []
    markAware(host)
    processes[host] = tick()
    starts[host] = time
    ready.remove(host)
    if !ledger.isCommitted(stamp) { findings.broken(.onlyCommittedIsShown, "starts with \(stamp)") }
  }

  /// Records a synced record. Returns whether that commits its stamp for the first time.
  mutating func markSynced(_ record: VoterRecord, on host: Int, _ findings: inout ViolationCollector) -> Bool {
    unaware.insert(host)
    guard ledger.markSynced(record, &findings) else { return false }
    commits.append((record.state.stamp, unaware))
    return true
  }

  private mutating func markAware(_ host: Int) {
    unaware.remove(host)
    for index in commits.indices { commits[index].unaware.remove(host) }
  }

  private mutating func addCommitsToHistory(through shown: Stamp) {
    while let first = commits.first, first.unaware.isEmpty || first.stamp <= shown {
      let stamp = commits.removeFirst().stamp
      let end = tick()
      history.entries.append(.init(ConsensusOperation(.read), start: -end, end: end, outcome: .done(stamp)))
    }
  }

  /// Checks a step. `shown` was published before it, and `disk` is the identity of the node's disk, if it votes.
  mutating func check(_ step: Step, shown: Stamp, disk: UInt64?, _ findings: inout ViolationCollector) {
    checkTime(step, &findings)
    if let disk, !ledger.hasSeated(disk) { checkUnready(step, &findings) }
    switch step.event {
    case .writeRequested(let change, let request, _):
      begin(ConsensusOperation(change), request, within: nil, shown, step)
    case .operationRequested(let operation, let request, let timeout):
      begin(operation, request, within: timeout, shown, step)
    case .stored: markAware(step.host)
    default: break
    }
    addCommitsToHistory(through: step.stamp)
    for effect in step.effects {
      switch effect {
      case .publish(let stamp), .retract(let stamp), .notify(_, let stamp, _): checkShown(stamp, &findings)
      case .send(let bytes, _):
        // The least stamp stands in for a timed one that has no room.
        if let stamp = DatagramPreview(bytes)?.stamp, stamp != step.stamp, stamp != .least {
          checkShown(stamp, &findings)
        }
      case .storeVotes(let votes, _, _) where votes.promised > votes.accepted: checkBallots(in: step, &findings)
      case .answer(let request, let answer): end(request, with: answer, step, &findings)
      default: break
      }
    }
  }

  /// Checks the whole history. Once is enough, at the end: no later event can make up for a flaw.
  func checkHistory(_ findings: inout ViolationCollector) {
    var rules = self
    rules.addCommitsToHistory(through: commits.map(\.stamp).max() ?? .least)
    let history = rules.history
    guard let flaw = history.flaw else { return }
    findings.broken(history.withoutPromises.flaw == nil ? .notAppliedIsTrue : .historyIsLinearizable, flaw)
  }

  private func checkShown(_ stamp: Stamp, _ findings: inout ViolationCollector) {
    guard !ledger.isCommitted(stamp) else { return }
    findings.broken(.onlyCommittedIsShown, "shows \(stamp), and the disks have decided \(ledger.stamp)")
  }

  /// Checks that a voter that never had a seat is ready only after it has timed out waiting for a sign of the
  /// bootstrap. We check when its timers run, which a node may put off while more datagrams wait.
  private mutating func checkUnready(_ step: Step, _ findings: inout ViolationCollector) {
    for case .readiness(let state) in step.effects {
      if case .ready = state { ready.insert(step.host) } else { ready.remove(step.host) }
    }
    guard step.event == .timePassed, ready.contains(step.host), ledger.last != nil else { return }
    let isYoung = step.time - starts[step.host, default: step.time] < settings.consensusTimeout * 0.99
    if isYoung || step.stamp > history.initial { findings.broken(.readyOnlyWithSeat, "is ready, and never had a seat") }
  }

  /// Checks that no two processes begin the same ballot; they would rarely get as far as two proposals for one round.
  /// Decoding is slow, so we look only at steps that store a promise, as a proposer does when it begins.
  private mutating func checkBallots(in step: Step, _ findings: inout ViolationCollector) {
    for case .send(let bytes, _) in step.effects {
      guard case .consensus(.prepare(let ballot))? = try? Wire.decode(bytes, cluster: cluster).body else { continue }
      let author = authors.updateValue(processes[step.host], forKey: [ballot.counter, ballot.proposer])
      if author ?? processes[step.host] != processes[step.host] {
        findings.broken(.decisionsAreFinal, "begins ballot \(ballot.counter), which another process began before")
      }
    }
  }

  /// Checks that no answer is late. Time in which the process did not run does not count.
  private mutating func checkTime(_ step: Step, _ findings: inout ViolationCollector) {
    guard !waiting[step.host].isEmpty else { return }
    for case .report(.stalled(let stall)) in step.effects {
      for index in waiting[step.host].indices {
        waiting[step.host][index].deadline = waiting[step.host][index].deadline + stall * 1.01
      }
    }
    let late = step.time - waiting[step.host].reduce(step.time) { min($0, $1.deadline) }
    if late > .zero { findings.broken(.answeredInTime, "an answer is \(late.inWords) late") }
  }

  private mutating func begin(
    _ operation: ConsensusOperation, _ request: RequestID, within timeout: Duration?, _ shown: Stamp, _ step: Step
  ) {
    // A timer may be late by just less than a stall, and clocks drift.
    let deadline = step.time + ((timeout ?? settings.consensusTimeout) + settings.stallThreshold) * 1.01
    waiting[step.host].append(Waiting(request: request, entry: history.entries.count, deadline: deadline, shown: shown))
    history.entries.append(.init(operation, start: tick()))
  }

  private mutating func end(
    _ request: RequestID, with answer: Answer, _ step: Step, _ findings: inout ViolationCollector
  ) {
    guard let index = waiting[step.host].firstIndex(where: { $0.request == request }) else { return }
    let asked = waiting[step.host].remove(at: index)
    let entry = asked.entry
    history.entries[entry].end = tick()
    switch answer {
    case .done, .conditionFailed, .overflow, .timerRunning, .notApplied, .unknown:
      history.entries[entry].outcome = answer
    // These answers also promise that the operation was not applied.
    case .overloaded, .notReady: history.entries[entry].outcome = .notApplied(.timeout)
    case .aboveCeiling, .copied, .notStored, .notAgreed:
      findings.broken(.answersAreTrue, "an operation is answered with \(answer)")
    }
    guard let stamp = history.entries[entry].stamp else { return }
    if stamp > ledger.stamp {
      findings.broken(.onlyCommittedIsShown, "answers \(stamp), and the disks have decided \(ledger.stamp)")
    }
    if history.entries[entry].hasWritten ? stamp.generation <= asked.shown.generation : stamp < asked.shown {
      findings.broken(.neverBelowShown, "answers \(stamp), and showed \(asked.shown) before the client asked")
    }
    if stamp > step.stamp { findings.broken(.answersAreTrue, "answers \(stamp), and still shows \(step.stamp)") }
  }

  private mutating func tick() -> Int {
    clock += 1
    return clock
  }
}
