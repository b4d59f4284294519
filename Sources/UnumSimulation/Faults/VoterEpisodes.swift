// Faults and load for voters: their clients, lost and restored disks, duplicate names, and faults in quick succession.
//
// A consensus round takes a millisecond and a change of proposer some tens of milliseconds, but ordinary faults come
// seconds apart. Faults at random times would therefore nearly always hit idle voters. So we plan clients' requests
// just before faults, let votes trigger power cuts, and have the kind `turmoil` cause a fault every few rounds.

internal import UnumCore

/// Plans faults and load for voters.
enum VoterEpisodes {
  static func plan(_ kind: FaultKind, _ roles: ConsensusRoles, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .operations:
      episodes.plan(every: 1, lasting: 1) { episodes, begin, _ in
        let burstCount = episodes.generator.number(in: 1...3)
        for _ in 0..<burstCount { episodes.addBurst(around: begin) }
      }
    case .fullBatches:
      episodes.plan(every: 4, lasting: 1) { episodes, begin, _ in
        episodes.addFullBatch(at: begin)
      }
    case .turmoil:
      episodes.plan(every: 3, lasting: 1) { episodes, begin, end in
        episodes.addTurmoil(roles, from: begin, to: end)
      }
    case .powerCut: planPowerCuts(roles, &episodes)
    case .wipedDisk:
      episodes.plan(every: 6, lasting: 1) { episodes, begin, end in
        episodes.addWipe(of: episodes.generator.pick(roles.voters), from: begin, to: end)
      }
    case .clonedDisk:
      // With `ConsensusRoles.usesImage`, a wipe installs a clone of one disk image. We wipe the same voter again and
      // again, so that identical disks claim its seat one after another.
      let voter = episodes.generator.pick(roles.voters)
      episodes.plan(every: 3, lasting: 1) { episodes, begin, end in
        episodes.addWipe(of: voter, from: begin, to: end)
      }
    case .duplicateName:
      episodes.plan(every: 5, lasting: 4) { episodes, begin, end in
        episodes.addDuplicateName(roles, from: begin, to: end)
      }
    case .forgedVotes: planForgedVotes(roles, &episodes)
    case .voterPartition:
      episodes.plan(every: 8, lasting: 3) { episodes, begin, end in
        episodes.addVoterPartition(roles, from: begin, to: end)
      }
    case .emptyStart:
      episodes.plan(every: 8, lasting: 1) { episodes, begin, end in
        episodes.addEmptyStart(roles, from: begin, to: end)
      }
    case .restoredDisk:
      episodes.plan(every: 4, lasting: 2) { episodes, begin, end in
        episodes.addRestore(roles, from: begin, to: end)
      }
    default: preconditionFailure("\(kind) needs no voters")
    }
  }

  private static func planPowerCuts(_ roles: ConsensusRoles, _ episodes: inout EpisodeGenerator) {
    // A cut that is armed from the start hits the votes of the bootstrap.
    if episodes.generator.chance(0.7) {
      episodes.addPowerCut(roles, wipeProbability: 0.6, from: Instant(microseconds: 0), to: episodes.end)
    }
    episodes.plan(every: 3, lasting: 1) { episodes, begin, end in
      episodes.addPowerCut(roles, from: begin, to: end)
      episodes.addBurst(around: begin)
    }
  }

  private static func planForgedVotes(_ roles: ConsensusRoles, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 1, lasting: 1) { episodes, begin, _ in
      episodes.addBurst(around: begin)
      for _ in 0..<4 {
        let host = episodes.randomHost()
        episodes.add(.forgeVote(host, as: episodes.generator.pick(roles.voters)), at: begin)
      }
    }
  }
}

extension EpisodeGenerator {
  /// A random time up to `span` after `time`.
  private mutating func randomTime(upTo span: Duration, after time: Instant) -> Instant {
    time + generator.duration(below: span)
  }

  private mutating func randomTime(from start: Instant, before limit: Instant) -> Instant {
    randomTime(upTo: limit - start, after: start)
  }

  private mutating func randomTime(from start: Instant, through last: Instant) -> Instant {
    randomTime(from: start, before: last + .microseconds(1))
  }

  // MARK: Clients

  /// Adds a few operations (rarely dozens) from 3 ms before this time to 1 ms after it, at this host or a random one.
  mutating func addBurst(around time: Instant, on host: Int? = nil) {
    let host = host ?? randomHost()
    let maximumCount = generator.chance(0.005) ? 80 : 3
    let count = generator.number(in: 1...maximumCount)
    for _ in 0..<count {
      let change = randomChange()
      let condition = randomCondition()
      let start = randomTime(from: time - .milliseconds(3), before: time + .milliseconds(1))
      let timeout = randomTimeout()
      add(.operate(host, change, if: condition, within: timeout), at: min(start, end))
    }
  }

  /// A random change. `Schedule` later replaces the value of each `.set` with a unique one.
  private mutating func randomChange() -> ConsensusOperation.Change {
    let overflows = generator.chance(0.02)
    if overflows { return .add(.max) }
    return generator.pick([.read, .set(0), .add(1), .add(1)])
  }

  private mutating func randomCondition() -> OperationCondition? {
    guard generator.chance(0.25) else { return nil }
    return generator.pick([.shown, .shown, .committed, .wrongValue])
  }

  private mutating func randomTimeout() -> Duration? {
    guard generator.chance(0.2) else { return nil }
    return .milliseconds(generator.pick([1, 30, 500, 15_000]))
  }

  /// Adds more writes at one host than a batch holds: of small numbers, of large ones, or of both.
  fileprivate mutating func addFullBatch(at time: Instant) {
    let bytesPerAddition = 2
    // A write needs more bytes than its value does, so `onlyLarge` overfills the batch without a surplus.
    let minimumBytesPerLargeValue = 9
    let surplus = 5
    let onlySmall = (count: Wire.maximumBatchBytes / bytesPerAddition + surplus, shareOfLarge: 0.0)
    let onlyLarge = (count: Wire.maximumBatchBytes / minimumBytesPerLargeValue, shareOfLarge: 1.0)
    let mixed = (count: 80, shareOfLarge: 0.5)
    let batch = generator.pick([onlySmall, onlyLarge, mixed])
    let changes = (0..<batch.count).map { _ -> Write.Change in
      guard generator.chance(batch.shareOfLarge) else { return .add(1) }
      // The range is so wide that each write gets a unique value, which `ClientHistory` relies on.
      let multiple = generator.number(in: (1 << 40)..<(1 << 43))
      return .set(Int64(multiple) * Schedule.valueSpacing)
    }
    add(.writeTogether(randomHost(), changes), at: time)
  }

  // MARK: Faults

  fileprivate mutating func addPowerCut(
    _ roles: ConsensusRoles, wipeProbability: Double = 0.1, from begin: Instant, to end: Instant
  ) {
    let votes = generator.below(3 * roles.voters.count)
    let delay = generator.duration(below: .microseconds(1500))
    let maximumOutage = Duration.milliseconds(generator.pick([1, 100]))
    let outage = generator.duration(below: maximumOutage)
    let powerCut = PowerCut(
      votes: votes, delay: delay, outage: outage, hitsAll: generator.chance(0.3),
      wipes: generator.chance(wipeProbability))
    add(.armPowerCut(powerCut), at: begin)
    add(.disarmPowerCut, at: end)
  }

  fileprivate mutating func addWipe(of host: Int, from begin: Instant, to end: Instant) {
    add(.crash(host), at: begin)
    add(.wipe(host), at: begin)
    add(.start(host), at: end)
  }

  /// Starts a voter once without its disk, and then with it again.
  fileprivate mutating func addEmptyStart(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    let voter = generator.pick(roles.voters)
    addRestart(of: voter, after: .unmountDisk(voter), at: begin)
    addRestart(of: voter, after: .remountDisk(voter), at: end)
  }

  /// Restores a voter's disk from a backup, so that it forgets some writes. A minority of the voters never saw those
  /// writes, because it was cut off. The other voters still have them, but most of these go down at the restore.
  fileprivate mutating func addRestore(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    var voters = roles.voters
    generator.shuffle(&voters)
    let restored = voters.removeLast()
    let minority = Array(voters.prefix(voters.count / 2))
    let otherUpToDateVoters = voters.filter { !minority.contains($0) }
    let middle = begin + (end - begin) / 2
    add(.backUp(restored), at: begin)
    let upToDate = roles.voters.filter { !minority.contains($0) }
    addCut(Impairment.partition([minority, upToDate]), from: begin, to: middle)
    addRestart(of: restored, after: .restore(restored), at: middle)
    for voter in otherUpToDateVoters where generator.chance(0.8) {
      add(.crash(voter), at: middle)
      add(.start(voter), at: end)
    }
    for _ in 0..<8 { addBurst(around: randomTime(from: begin, through: end)) }
  }

  /// Kills a process, makes a change while its host is down, and starts the next process at once.
  mutating func addRestart(of host: Int, after change: Action, at time: Instant) {
    for action in [.crash(host), change, .start(host)] { add(action, at: time) }
  }

  /// Partitions some voters from each other. They stay members, because the other nodes reach them all.
  fileprivate mutating func addVoterPartition(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    var groups: [[Int]] = [[], [], []]
    for voter in roles.voters where generator.chance(0.8) {
      let group = generator.below(groups.count)
      groups[group].append(voter)
    }
    addCut(Impairment.partition(groups), from: begin, to: end)
  }

  /// Runs a follower under a voter's name for a while. Often the real voter is cut off meanwhile, with a write in
  /// flight, so that it loses its seat without knowing.
  fileprivate mutating func addDuplicateName(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    guard !roles.followers.isEmpty, roles.voters.count > 1 else { return }
    let host = generator.pick(roles.followers)
    // The first voter always keeps its name (see `ConsensusRoles.voters`).
    let voter = generator.pick(Array(roles.voters.dropFirst()))
    addRestart(of: host, after: .rename(host, as: voter), at: begin)
    addRestart(of: host, after: .rename(host, as: host), at: end)
    guard generator.chance(0.6) else { return }
    let others = (0..<hosts).filter { $0 != voter }
    // Write just before the cut, so that the voter's batch gets out, but the commit does not get back.
    add(.operate(voter, .set(0), if: nil), at: begin - .microseconds(20))
    addCut(Impairment.partition([[voter], others]), from: begin, to: end)
  }

  private mutating func addCut(_ impairments: [Impairment], from begin: Instant, to end: Instant) {
    let id = nextID()
    add(.impair(id, impairments), at: begin)
    add(.end(id), at: end)
  }

  /// Adds constant client load, a network that duplicates and reorders, and one short fault after another.
  fileprivate mutating func addTurmoil(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    var conditions = NetworkConditions.none
    conditions.loss = generator.pick([0, 0.05, 0.3])
    conditions.duplication = generator.pick([0, 0.1, 0.3])
    conditions.reordering = generator.pick([0, 0.05, 0.3])
    conditions.reorderDelay = .milliseconds(generator.pick([5, 50, 500]))
    let id = nextID()
    let maximumGap = Duration.milliseconds(generator.pick([60, 200, 600]))
    add(.worsen(id, conditions), at: begin)
    add(.end(id), at: end)
    var burstTime = begin
    while burstTime < end {
      addBurst(around: burstTime)
      burstTime = randomTime(upTo: .milliseconds(100), after: burstTime)
    }
    var faultStart = randomTime(upTo: maximumGap, after: begin)
    while faultStart < end {
      let faultEnd = randomTime(upTo: maximumGap, after: faultStart)
      addShortFault(roles, from: faultStart, to: min(faultEnd, end))
      faultStart = randomTime(upTo: maximumGap, after: faultStart)
    }
  }

  private mutating func addShortFault(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    let voter = generator.pick(roles.voters)
    let others = (0..<hosts).filter { $0 != voter }
    switch generator.below(10) {
    case 0, 1: addCut(Impairment.partition([[voter], others]), from: begin, to: end)
    case 2: addCut([Impairment(from: others, to: [voter])], from: begin, to: end)
    case 3:
      let unreachable = others.filter { _ in generator.chance(0.7) }
      addCut([Impairment(from: [voter], to: unreachable)], from: begin, to: end)
    case 4:
      add(.pause(voter), at: begin)
      add(.resume(voter), at: end)
    case 5: addWipe(of: voter, from: begin, to: end)
    case 6: addDuplicateName(roles, from: begin, to: end)
    case 7: addPowerCut(roles, from: begin, to: end)
    default:
      add(.crash(voter), at: begin)
      add(.start(voter), at: generator.either(begin, or: end))
    }
  }
}
