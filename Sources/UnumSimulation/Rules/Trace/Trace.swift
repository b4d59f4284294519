// The record of a run: a hash of everything that happened, which two runs of one seed must share, and, on request,
// lines for people. To read a failed run, run it again; that way no run pays for lines that nobody reads.

package import UnumCore

package struct Trace: Sendable {
  /// A hash of everything that went into nodes and came out of them.
  package private(set) var hash: UInt64 = 0
  /// Steps so far: events that nodes handled.
  package private(set) var steps = 0
  /// Lines for people, when they were asked for.
  package private(set) var lines: [String] = []
  private let tracing: Options?

  /// Which lines are written, and in which words.
  package struct Options: Sendable {
    /// Whether to write every event and effect, or only actions, answers to clients and the nodes' reports.
    package var isWhole: Bool
    /// Formats a report as the log lines of a node with these seeds. The log's wording is not part of this target.
    package var log: @Sendable (Report, _ seeds: [String]) -> [String]

    package init(isWhole: Bool = false, log: @escaping @Sendable (Report, [String]) -> [String]) {
      self.isWhole = isWhole
      self.log = log
    }
  }

  init(tracing: Options?) { self.tracing = tracing }

  /// Records an action. A skipped one, which is not `isDone`, gets no line.
  mutating func append(_ action: Action, at time: Instant, isDone: Bool) {
    add(0xA, time)
    if isDone, tracing != nil { lines.append("\(time.inWords) -- \(action.inWords)") }
  }

  mutating func append(_ step: Step, seeds: [String]) {
    steps += 1
    add(UInt64(step.host), step.time)
    if case .received(let bytes, _) = step.event { add(bytes) }
    // Only the order of datagrams has consequences, and those show in later steps.
    var sum = hash
    for effect in step.effects {
      hash = 0
      add(effect)
      sum &+= hash
    }
    hash = Hash.mix(sum)
    guard let tracing else { return }
    let start = "\(step.time.inWords) n\(step.host)"
    if tracing.isWhole { lines.append("\(start) << \(step.event.inWords)") }
    for effect in step.effects where tracing.isWhole || effect.matters(after: step) {
      if case .report(let report) = effect {
        lines += tracing.log(report, seeds).map { "\(start) \($0)" }
      } else {
        lines.append("\(start)\(effect.isForOthers ? " >>" : "") \(effect.inWords)")
      }
    }
  }

  private mutating func add(_ word: UInt64, _ time: Instant) {
    hash = Hash.mix(hash ^ word)
    hash = Hash.mix(hash ^ UInt64(bitPattern: time.microseconds))
  }

  private mutating func add(_ bytes: [UInt8]) {
    // FNV-1a over the bytes, mixed once: every bit counts, at a nanosecond for each byte.
    var sum: UInt64 = 0xCBF2_9CE4_8422_2325
    for byte in bytes { sum = (sum ^ UInt64(byte)) &* 0x100_0000_01B3 }
    hash = Hash.mix(hash ^ sum)
  }

  private mutating func add(_ effect: Effect) {
    switch effect {
    case .send(let bytes, let to):
      add(bytes)
      hash = Hash.mix(hash ^ to.low ^ UInt64(to.port) << 32)
    case .publish(let stamp), .retract(let stamp): add(stamp)
    case .notify(.member(let member, let http), let stamp, _):
      add(stamp)
      hash = Hash.mix(hash ^ member.low ^ UInt64(member.port) << 32 ^ UInt64(http.port) << 48)
    case .notify(.peer(let peer), let stamp, _):
      add(stamp)
      hash = Hash.mix(hash ^ UInt64(peer))
    case .keepConnections(let members): for member in members { hash = Hash.mix(hash ^ member.low) }
    case .publishMembers, .publishStatus, .confirmFresh: break
    case .dial(let member, _): hash = Hash.mix(hash ^ member.low ^ 5)
    case .answer(let request, let answer):
      hash = Hash.mix(hash ^ request.number)
      switch answer {
      case .done(let stamp, _), .conditionFailed(let stamp), .overflow(let stamp): add(stamp)
      case .aboveCeiling(let ceiling): hash = Hash.mix(hash ^ ceiling)
      case .overloaded: hash = Hash.mix(hash ^ 2)
      case .notReady: hash = Hash.mix(hash ^ 3)
      case .notStored: hash = Hash.mix(hash ^ 4)
      case .notAgreed(let stamp), .timerRunning(let stamp): add(stamp)
      case .notApplied(let problem): hash = Hash.mix(hash ^ UInt64(problem.rawValue))
      case .unknown(let problem): hash = Hash.mix(hash ^ UInt64(problem.rawValue) << 8)
      case .copied(let receipt):
        add(receipt.stamp)
        hash = Hash.mix(hash ^ UInt64(receipt.copies))
      }
    case .store(let stamp, _, _): add(stamp)
    case .storeVotes(let votes, let stamp, _):
      add(stamp)
      add(votes.state.stamp)
    case .readiness(.ready): hash = Hash.mix(hash ^ 6)
    case .readiness: hash = Hash.mix(hash ^ 7)
    case .resolve(let seed): hash = Hash.mix(hash ^ UInt64(seed))
    case .left(let confirmed): hash = Hash.mix(hash ^ UInt64(confirmed))
    case .report(.memberChanged(_, let address, let from, let to, let reason)):
      hash = Hash.mix(hash ^ address.high ^ Hash.mix(address.low ^ UInt64(address.port) << 48))
      hash = Hash.mix(hash ^ Trace.code(of: from) << 8 ^ Trace.code(of: to) ^ Trace.code(of: reason) << 16)
    // Other reports follow from the effects above. Their text stays out, so that a renaming keeps the hash.
    case .report: hash = Hash.mix(hash ^ 1)
    }
  }

  private mutating func add(_ stamp: Stamp) {
    hash = Hash.mix(hash ^ stamp.generation ^ Hash.mix(UInt64(bitPattern: stamp.value)))
    guard let timer = stamp.timer else { return }
    hash = Hash.mix(hash ^ UInt64(timer.milliseconds) ^ Hash.mix(UInt64(bitPattern: timer.then)))
  }

  private static func code(of status: MemberStatus?) -> UInt64 {
    switch status {
    case nil: 0
    case .alive: 1
    case .suspect: 2
    case .dead: 3
    case .left: 4
    case .replaced: 5
    }
  }

  private static func code(of reason: StatusChangeReason) -> UInt64 {
    switch reason {
    case .ourselves: 0
    case .joined: 1
    case .told(let address), .presumed(let address):
      2 ^ Hash.mix(address.high ^ address.low ^ UInt64(address.port)) << 3
    case .refuted: 3
    case .probeFailed: 4
    case .suspicionExpired(let pings): 5 ^ UInt64(pings) << 3
    case .announced: 6
    case .connectionLost: 7
    case .portRefused(let pings): 8 ^ UInt64(pings) << 4
    }
  }
}
