// The record of a run. It always has a hash of everything that happened, which two runs of one seed must share.
// Readable lines are costly, so they are written only on request: to read a failed run, repeat it with tracing on.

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
    /// Whether to write every event and effect, or only actions, clients' results and the nodes' reports.
    package var isWhole: Bool
    /// Formats a report as the log lines of a node with these seeds. The log's wording is not part of this target.
    package var log: @Sendable (Report, _ seeds: [String]) -> [String]

    package init(isWhole: Bool = false, log: @escaping @Sendable (Report, [String]) -> [String]) {
      self.isWhole = isWhole
      self.log = log
    }
  }

  init(tracing: Options?) { self.tracing = tracing }

  /// Records an action. A skipped one gets no line.
  mutating func append(_ action: Action, at time: Instant, isSkipped: Bool) {
    add(Marker.action, time)
    if !isSkipped, tracing != nil { lines.append("\(time.description) -- \(action.description)") }
  }

  mutating func append(_ step: Step, seeds: [String]) {
    steps += 1
    add(UInt64(step.host), step.time)
    if case .received(let bytes, _) = step.event { add(bytes) }
    // Sum the effects' hashes, so that their order does not count. Only the order of datagrams matters, and a change of
    // that order shows in the hashes of later steps.
    var sum = hash
    for effect in step.effects { sum &+= separateHash(of: effect) }
    hash = Hash.mix(sum)
    guard let tracing else { return }
    let prefix = "\(step.time.description) n\(step.host)"
    if tracing.isWhole { lines.append("\(prefix) << \(step.event.description)") }
    for effect in step.effects where tracing.isWhole || effect.appearsInShortTrace(of: step) {
      if case .report(let report) = effect {
        lines += tracing.log(report, seeds).map { "\(prefix) \($0)" }
      } else {
        let arrow = effect.isOutgoing ? " >>" : ""
        lines.append("\(prefix)\(arrow) \(effect.description)")
      }
    }
  }

  // MARK: Hashing

  /// Arbitrary numbers that stand for these things in the hash.
  private enum Marker {
    static let report: UInt64 = 1
    static let overloaded: UInt64 = 2
    static let notReady: UInt64 = 3
    static let notStored: UInt64 = 4
    static let dial: UInt64 = 5
    static let becameReady: UInt64 = 6
    static let becameUnready: UInt64 = 7
    static let unsupported: UInt64 = 8
    static let otherCluster: UInt64 = 9
    static let action: UInt64 = 10
  }

  /// Mixes one word into the hash. Callers pack several fields into a word by shifting them apart.
  private mutating func mix(_ word: UInt64) { hash = Hash.mix(hash ^ word) }

  private mutating func add(_ word: UInt64, _ time: Instant) {
    mix(word)
    mix(UInt64(bitPattern: time.microseconds))
  }

  private mutating func add(_ bytes: [UInt8]) {
    // FNV-1a over the bytes, mixed once: every bit counts, at a nanosecond for each byte.
    var sum: UInt64 = 0xCBF2_9CE4_8422_2325
    for byte in bytes { sum = (sum ^ UInt64(byte)) &* 0x100_0000_01B3 }
    mix(sum)
  }

  private mutating func add(_ effect: Effect) {
    switch effect {
    case .send(let bytes, let to):
      add(bytes)
      mix(to.low ^ (UInt64(to.port) << 32))
    case .publish(let stamp), .retract(let stamp): add(stamp)
    case .notify(let target, let stamp, _):
      add(stamp)
      let ports = (UInt64(target.member.port) << 32) ^ (UInt64(target.http.port) << 48)
      mix(target.member.low ^ ports)
    case .keepConnections(let members): for member in members { mix(member.low) }
    case .publishMembers, .publishStatus, .confirmFresh: break
    case .dial(let member, _): mix(member.low ^ Marker.dial)
    case .complete(let request, let result):
      mix(request.number)
      add(result)
    case .store(let stamp, _, _), .accepted(_, let stamp): add(stamp)
    case .storeVotes(let votes, let stamp, _):
      add(stamp)
      add(votes.state.stamp)
    case .publishState(let state) where state.unreadyReason == nil: mix(Marker.becameReady)
    case .publishState: mix(Marker.becameUnready)
    case .resolve(let seed): mix(UInt64(seed))
    case .left(let confirmed): mix(UInt64(confirmed))
    case .report(.memberChanged(_, let address, let from, let to, let reason)):
      mix(address.high ^ Hash.mix(address.low ^ (UInt64(address.port) << 48)))
      let transition = (Trace.code(of: from) << 8) ^ Trace.code(of: to)
      mix(transition ^ (Trace.code(of: reason) << 16))
    // Other reports follow from the effects above. Their text stays out, so that a renaming keeps the hash.
    case .report: mix(Marker.report)
    }
  }

  private mutating func add(_ result: RequestResult) {
    switch result {
    case .done(let stamp), .conditionFailed(let stamp), .overflow(let stamp): add(stamp)
    case .aboveCeiling(let ceiling): mix(ceiling)
    case .noVoters, .noSize: mix(Marker.unsupported)
    case .otherCluster: mix(Marker.otherCluster)
    case .overloaded: mix(Marker.overloaded)
    case .notReady: mix(Marker.notReady)
    case .notStored: mix(Marker.notStored)
    case .notAgreed(let stamp), .timerRunning(let stamp): add(stamp)
    case .notApplied(let problem): mix(UInt64(problem.rawValue))
    case .unknown(let problem): mix(UInt64(problem.rawValue) << 8)
    case .copied(let receipt):
      add(receipt.stamp)
      mix(UInt64(receipt.copies))
    }
  }

  private mutating func add(_ stamp: Stamp) {
    mix(stamp.generation ^ Hash.mix(UInt64(bitPattern: stamp.value)))
    guard let timer = stamp.timer else { return }
    mix(UInt64(timer.milliseconds) ^ Hash.mix(UInt64(bitPattern: timer.then)))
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

  /// The hash of one effect alone. `add` mixes into `hash`, so this saves the run's hash and restores it afterwards.
  private mutating func separateHash(of effect: Effect) -> UInt64 {
    let runHash = hash
    defer { hash = runHash }
    hash = 0
    add(effect)
    return hash
  }

  /// A number for the case in the low bits, with its payload shifted above them.
  private static func code(of reason: StatusChangeReason) -> UInt64 {
    switch reason {
    case .localNode: 0
    case .joined: 1
    case .reported(let address), .presumed(let address):
      2 ^ (Hash.mix(address.high ^ address.low ^ UInt64(address.port)) << 3)
    case .refuted: 3
    case .probeFailed: 4
    case .suspicionExpired(let pings): 5 ^ (UInt64(pings) << 3)
    case .announced: 6
    case .connectionLost: 7
    case .portRefused(let pings): 8 ^ (UInt64(pings) << 4)  // 8 needs four bits.
    }
  }
}
