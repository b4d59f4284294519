// Ties the model in `Tests/Models` to the core. `record.py` prints what the model's roles were given and what they
// decided, and the core's roles must decide the same. The recording is made anew each time, so it cannot be stale.

import Foundation
import TestHelpers
import Testing

@testable import UnumCore

struct ModelTests {
  private static var python: String? {
    guard let path = ProcessInfo.processInfo.environment["PATH"] else { return nil }
    let candidates = path.split(separator: ":").map { "\($0)/python3" }
    return candidates.first(where: FileManager.default.isExecutableFile)
  }

  /// The running `record.py`, or nil without Python. The `.enabled` trait starts it before any test runs. A later start
  /// would briefly copy all our descriptors, and so keep ports and locks open that other tests have freed.
  private static let recorder = Result { try python.map(startRecorder) }

  private static func startRecorder(with python: String) throws -> (process: Process, output: Pipe) {
    let process = Process()
    let pipe = Pipe()
    process.executableURL = URL(filePath: python)
    process.arguments = ["-B", repositoryRoot + "/Tests/Models/record.py"]
    process.standardOutput = pipe
    try process.run()
    return (process, pipe)
  }

  private func record() throws -> String {
    let (process, pipe) = try #require(try Self.recorder.get())
    let output = try pipe.fileHandleForReading.readToEnd()
    process.waitUntilExit()
    try #require(process.terminationStatus == 0)
    return String(decoding: output ?? Data(), as: UTF8.self)
  }

  @Test(.enabled(if: try recorder.get() != nil, "the model needs python3"))
  func `the core's roles decide as the model's do`() throws {
    var heading = ""
    var voters: [Int: ReplayedVoter] = [:]
    var seenKinds: Set<String> = []
    let lines = try record().utf8.split(separator: UInt8(ascii: "\n")).map(Substring.init)
    for line in lines {
      if line.hasPrefix("#") {
        heading = String(line)
        continue
      }
      // A line is: <process> <input> <arguments> | <decision> | <decision> …
      var words = Words(line)
      let process: Int = words.number()
      let input = words.word()
      // The line is consumed from left to right: `replay` takes the arguments, and leaves the decisions.
      if input == "start" { voters[process] = ReplayedVoter(&words) }
      let voter = try #require(voters[process])
      let coreDecisions = voter.replay(input, &words)
      let modelDecisions = words.decisions()
      // Later differences would only follow from this one.
      try #require(coreDecisions == modelDecisions, "\(heading), at the line \(line)")

      seenKinds.formUnion(modelDecisions.map(\.kind))
    }

    #expect(seenKinds == Decision.kinds, "the recording must cover every kind of decision")
  }
}

/// What a role does with an input.
private enum Decision: Equatable {
  case vote(to: Int, VoterRecord)
  case store(VoterRecord)
  case propose(ConsensusState)
  case commit(to: Int, ConsensusState)
  case overtaken
  /// Submits a batch that must be applied after this round.
  case after(UInt64)
  case applied(request: UInt64, before: Stamp)
  case notApplied(request: UInt64)
  case unknown(request: UInt64)
  case retry(requests: Int)
  case read(Stamp)

  static let kinds: Set = [
    "vote", "store", "propose", "commit", "overtaken", "after", "applied", "notApplied", "unknown", "retry", "read",
  ]

  /// The name of the case. A mirror has it only if the case has a payload.
  var kind: String { Mirror(reflecting: self).children.first?.label ?? "\(self)" }
}

/// The core's roles for one process of the model. The model says when to resend or take over, so the times are unused.
private final class ReplayedVoter {
  private let seats: Range<Int>
  private let activeVoters: ActiveVoters
  private var acceptor: Acceptor
  private var proposer: Proposer?
  private var submitter: BatchSubmitter
  private var poller = VoterPoller(nonce: 0, at: ReplayedVoter.start)
  private var generator = Generator(seed: 1)
  /// The core draws its own ID for the batch in flight, and its own nonces.
  private var batchID: (model: UInt64, core: UInt64)?
  /// The core's nonce for each of the model's poll numbers.
  private var nonces: [UInt64: UInt64] = [:]
  private var pollTime = ReplayedVoter.start

  private static let start = Instant(microseconds: 0)

  init(_ words: inout Words) {
    let seat: Int = words.number()
    let seatCount: Int = words.number()
    seats = 0..<seatCount
    let record = words.record()
    activeVoters = ActiveVoters(VoterSet(seats.map { "p\($0)" }))
    acceptor = Acceptor(record, shown: .initial, Settings())
    submitter = BatchSubmitter(seat: seat, identity: record.identity)
  }

  /// Gives one input to the role that handles it. `words` holds the input's arguments.
  func replay(_ input: String, _ words: inout Words) -> [Decision] {
    var output = ConsensusOutput()
    // The decisions that are neither messages nor verdicts, and so are not in `output`.
    var others: [Decision] = []
    switch input {
    case "start": break
    case "prepare", "accept", "synced": others = accept(input, &words, into: &output)
    case "ballot": proposer = Proposer(words.ballot(), shown: words.stamp(), at: Self.start, into: &output)
    case "vote", "submit": others = propose(input, &words, into: &output)
    case "batch": beginBatch(&words, into: &output)
    case "commit": others = learn(words.state(), into: &output)
    case "expire":
      submitter.expire(at: words.instant(), because: .timeout, into: &output)
      submitter.dropUnwantedBatch(canBeginRound: false)
    case "poll": beginPoll(&words)
    case "answer": return receivePollResponse(&words)
    default: Issue.record("record.py has printed the unknown input \(input)")
    }
    return output.messages.flatMap(decisions) + output.verdicts.map(decision) + others
  }

  private func decisions(in message: ConsensusMessage, to recipient: ConsensusOutput.Recipient) -> [Decision] {
    let recipients = if case .seat(let seat) = recipient { [seat] } else { Array(seats) }
    switch message {
    case .vote(let record): return recipients.map { .vote(to: $0, record) }
    case .commit(let state): return recipients.map { .commit(to: $0, state) }
    case .accept(_, let state): return [.propose(state)]
    case .submit(_, let batch): return [.after(batch.after)]
    default: return []
    }
  }

  private func decision(on group: OperationGroup, _ verdict: BatchVerdict) -> Decision {
    let request = if case .client(let id) = group.owner { id.number } else { UInt64.max }
    switch verdict {
    case .applied(let before): return .applied(request: request, before: before)
    case .notApplied: return .notApplied(request: request)
    case .unknown: return .unknown(request: request)
    }
  }

  private func accept(_ input: String, _ words: inout Words, into output: inout ConsensusOutput) -> [Decision] {
    if input == "synced" {
      acceptor.storeCompleted(at: Self.start, into: &output)
      // The model responds in the order of the seats, which means nothing on a network.
      output.messages.sort { first, second in
        guard case .seat(let firstSeat) = first.to, case .seat(let secondSeat) = second.to else { return false }
        return firstSeat < secondSeat
      }
    } else {
      let sender: Int = words.number()
      let ballot = words.ballot()
      if input == "prepare" { acceptor.prepare(ballot, from: sender, into: &output) }
      if input == "accept" { acceptor.accept(words.state(), in: ballot, from: sender, into: &output) }
    }
    var outbox = Outbox()
    acceptor.advance(shown: .initial, at: Self.start, into: &outbox)
    return outbox.effects.compactMap { if case .storeVotes(let record, _, _) = $0 { .store(record) } else { nil } }
  }

  private func propose(_ input: String, _ words: inout Words, into output: inout ConsensusOutput) -> [Decision] {
    let shown = words.stamp()
    let sender: Int = words.number()
    if input == "vote" {
      proposer?.voteReceived(words.record(), from: sender, at: Self.start, into: &output)
    } else {
      let identity: UInt64 = words.number()
      let batch = Batch(id: words.number(), after: words.number(), operations: words.operations())
      proposer?.batchReceived(batch, from: identity, in: sender)
    }
    let blocker = proposer?.advance(activeVoters, shown: shown, hasQuorum: true, at: Self.start, into: &output)
    return blocker == .overtaken ? [.overtaken] : []
  }

  private func beginBatch(_ words: inout Words, into output: inout ConsensusOutput) {
    let id: UInt64 = words.number()
    let requests = words.list { (deadline: $0.instant(), operations: $0.operations()) }
    for (index, request) in requests.enumerated() {
      let owner = OperationGroup.Owner.client(RequestID(UInt64(index)))
      submitter.pending.add(OperationGroup(owner: owner, operations: request.operations, deadline: request.deadline))
    }
    submitter.beginBatch(at: Self.start, using: &generator)
    submitter.send(to: 0, at: Self.start, into: &output)
    if case .submit(_, let batch) = output.messages.first?.message { batchID = (model: id, core: batch.id) }
  }

  private func learn(_ state: ConsensusState, into output: inout ConsensusOutput) -> [Decision] {
    var state = state
    // Translate the model's batch ID to the core's.
    for seat in seats {
      if let batchID, state.seats[seat].batch == batchID.model { state.seats[seat].batch = batchID.core }
    }
    submitter.learn(state, endsImpasse: false, at: Self.start, into: &output)
    guard submitter.pending.isWaiting else { return [] }
    let retried = submitter.pending.count
    // The model's next "batch" line adds these requests again.
    submitter.pending = PendingOperations()
    return [.retry(requests: retried)]
  }

  /// Each poll gets one read, whose verdict shows what the poll has found.
  private func beginPoll(_ words: inout Words) {
    var output = ConsensusOutput()
    let number: UInt64 = words.number()
    pollTime = pollTime + .milliseconds(1)
    poller.reads = PendingOperations()
    poller.reads.add(OperationGroup(owner: .timer, operations: [ConsensusOperation(.read)], deadline: .distantFuture))
    poller.advance(words.record(), shown: words.stamp(), mayRead: true, seats: seats.count, at: pollTime, into: &output)
    if case .poll(let nonce, _) = output.messages.first?.message { nonces[number] = nonce }
  }

  private func receivePollResponse(_ words: inout Words) -> [Decision] {
    var output = ConsensusOutput()
    let unknownNonce = UInt64.max
    let pollNumber: UInt64 = words.number()
    let nonce = nonces[pollNumber] ?? unknownNonce
    let sender: Int = words.number()
    let response = PollResponse(
      nonce: nonce, identity: words.number(), accepted: words.ballot(), round: words.number(), highestBallot: .zero,
      disk: .working, holdsSeat: true, isProposing: false, responsiveSeats: SeatSet())
    _ = poller.receive(response, from: sender, of: seats.count, at: pollTime, into: &output)
    return output.verdicts.compactMap { if case .applied(let stamp) = $0.verdict { .read(stamp) } else { nil } }
  }
}

/// Parses a line of `record.py`. Each method here reads what one of its `format_…` functions has written.
private struct Words {
  private var rest: ArraySlice<Substring.UTF8View>

  init(_ line: Substring) { rest = line.utf8.split(separator: UInt8(ascii: " "))[...] }

  mutating func word() -> String { String(Substring(rest.removeFirst())) }
  mutating func number<Number: FixedWidthInteger>() -> Number { Number(word())! }

  /// A count, followed by that many items.
  mutating func list<Item>(_ item: (inout Words) -> Item) -> [Item] {
    let count: Int = number()
    return (0..<count).map { _ in item(&self) }
  }

  /// A list of at most one item.
  mutating func optional<Item>(_ item: (inout Words) -> Item) -> Item? { list(item).first }
  mutating func operations() -> [ConsensusOperation] { list { $0.operation() } }
  mutating func instant() -> Instant { Instant(microseconds: number()) }
  mutating func ballot() -> Ballot { Ballot(counter: number(), proposer: number()) }

  /// The model's milliseconds are seconds here, because the core has no shorter timers.
  mutating func duration() -> Duration { .seconds(number() as Int) }

  mutating func stamp() -> Stamp {
    Stamp(generation: number(), value: number(), timer: Stamp.Timer(duration: duration(), then: number()))
  }

  mutating func state() -> ConsensusState {
    ConsensusState(
      round: number(), stamp: stamp(),
      seats: list { Seat(holder: $0.number(), round: $0.number(), batch: $0.number(), before: $0.stamp()) })
  }

  mutating func record() -> VoterRecord {
    var record = VoterRecord(identity: number())
    record.promised = ballot()
    record.accepted = ballot()
    record.state = state()
    return record
  }

  mutating func operation() -> ConsensusOperation {
    let kind = word()
    let argument: Int64 = number()
    let change: ConsensusOperation.Change =
      switch kind {
      case "add": .add(argument)
      case "set": .set(argument)
      case "timed": .setTimed(argument, for: duration(), then: optional { $0.number() as Int64 })
      default: .read
      }
    return ConsensusOperation(change, if: optional { $0.stamp() })
  }

  mutating func decisions() -> [Decision] {
    var decisions: [Decision] = []
    while !rest.isEmpty { decisions.append(decision()) }
    return decisions
  }

  private mutating func decision() -> Decision {
    switch (word(), word()) {
    case ("|", "vote"): .vote(to: number(), record())
    case ("|", "store"): .store(record())
    case ("|", "propose"): .propose(state())
    case ("|", "commit"): .commit(to: number(), state())
    case ("|", "overtaken"): .overtaken
    case ("|", "after"): .after(number())
    case ("|", "applied"): .applied(request: number(), before: stamp())
    // The model names these two results by their HTTP status.
    case ("|", "503"): .notApplied(request: number())
    case ("|", "504"): .unknown(request: number())
    case ("|", "retry"): .retry(requests: number())
    case ("|", "read"): .read(stamp())
    case (let separator, let kind): fatalError("record.py has printed \(separator) \(kind) in place of a decision")
    }
  }
}
