// Faults and load for voters: their clients, lost and restored disks, duplicate names, and faults in quick succession.
//
// A round takes a millisecond and a takeover some tens, while the other kinds of fault come seconds apart. Left to
// chance they would nearly always meet idle voters. So clients come just before faults, power cuts wait for a vote, and
// turmoil brings a fault every few rounds.

internal import UnumCore

/// Plans faults and load for voters.
enum VoterEpisodes {
  static func plan(_ kind: FaultKind, _ roles: ConsensusRoles, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .operations:
      episodes.plan(every: 1, lasting: 1) { episodes, begin, _ in
        for _ in 0...episodes.generator.below(3) { episodes.addBurst(around: begin) }
      }
    case .fullBatches: episodes.plan(every: 4, lasting: 1) { episodes, begin, _ in episodes.addFullBatch(at: begin) }
    case .turmoil: episodes.plan(every: 3, lasting: 1) { $0.addTurmoil(roles, from: $1, to: $2) }
    case .powerCut:
      // The first votes are those of the bootstrap.
      if episodes.generator.chance(0.7) {
        episodes.addPowerCut(roles, wiping: 0.6, from: Instant(microseconds: 0), to: episodes.end)
      }
      episodes.plan(every: 3, lasting: 1) { episodes, begin, end in
        episodes.addPowerCut(roles, from: begin, to: end)
        episodes.addBurst(around: begin)
      }
    case .wipedDisk:
      episodes.plan(every: 6, lasting: 1) { $0.addWipe(of: $0.generator.pick(roles.voters), from: $1, to: $2) }
    case .clonedDisk:
      // Always the same voter, so that one clone follows another in its seat (see `ConsensusRoles.usesImage`).
      let voter = episodes.generator.pick(roles.voters)
      episodes.plan(every: 3, lasting: 1) { $0.addWipe(of: voter, from: $1, to: $2) }
    case .duplicateName: episodes.plan(every: 5, lasting: 4) { $0.addDuplicateName(roles, from: $1, to: $2) }
    case .forgedVotes:
      episodes.plan(every: 1, lasting: 1) { episodes, begin, _ in
        episodes.addBurst(around: begin)
        for _ in 0..<4 {
          let host = episodes.randomHost()
          episodes.add(.forgeVote(host, as: episodes.generator.pick(roles.voters)), at: begin)
        }
      }
    case .voterPartition: episodes.plan(every: 8, lasting: 3) { $0.addVoterPartition(roles, from: $1, to: $2) }
    case .emptyStart: episodes.plan(every: 8, lasting: 1) { $0.addEmptyStart(roles, from: $1, to: $2) }
    case .restoredDisk: episodes.plan(every: 4, lasting: 2) { $0.addRestore(roles, from: $1, to: $2) }
    default: preconditionFailure("\(kind) needs no voters")
    }
  }
}

extension EpisodeGenerator {
  /// A time up to this long after another.
  private mutating func time(within span: Duration, of time: Instant) -> Instant {
    time + .microseconds(generator.below(Int(span.microseconds)))
  }

  // MARK: Clients

  /// Adds a few clients at one host, within two rounds of this time. Now and then they are dozens.
  mutating func addBurst(around time: Instant, on host: Int? = nil) {
    let host = host ?? generator.below(hosts)
    for _ in 0...generator.below(generator.chance(0.005) ? 80 : 3) {
      let change: ConsensusOperation.Change =
        generator.chance(0.02) ? .add(.max) : generator.pick([.read, .set(0), .add(1), .add(1)])
      let condition: OperationCondition? =
        generator.chance(0.25) ? generator.pick([.shown, .shown, .committed, .wrongValue]) : nil
      let start = self.time(within: .milliseconds(4), of: time - .milliseconds(3))
      let timeout: Duration? = generator.chance(0.2) ? .milliseconds(generator.pick([1, 30, 500, 15_000])) : nil
      add(.operate(host, change, if: condition, within: timeout), at: min(start, end))
    }
  }

  /// Adds more writes at one host than a batch holds: of small numbers, of large ones, or of both.
  fileprivate mutating func addFullBatch(at time: Instant) {
    let (count, shareOfLarge) = generator.pick([(Wire.batchRoom / 2 + 5, 0), (Wire.batchRoom / 9, 1), (80, 0.5)])
    let changes = (0..<count).map { _ -> Write.Change in
      guard generator.chance(shareOfLarge) else { return .add(1) }
      // Nine or ten bytes on the wire. Among so many values, no two sets draw the same (see `ClientHistory`).
      return .set(Int64(1 << 40 + generator.below(7 << 40)) * Schedule.valueSpacing)
    }
    add(.writeTogether(generator.below(hosts), changes), at: time)
  }

  // MARK: Faults

  fileprivate mutating func addPowerCut(
    _ roles: ConsensusRoles, wiping: Double = 0.1, from begin: Instant, to end: Instant
  ) {
    let powerCut = PowerCut(
      votes: generator.below(3 * roles.voters.count), delay: .microseconds(generator.below(1500)),
      outage: .microseconds(generator.below(generator.pick([1000, 100_000]))), hitsAll: generator.chance(0.3),
      wipes: generator.chance(wiping))
    add(.powerCut(powerCut), at: begin)
    add(.powerCut(nil), at: end)
  }

  fileprivate mutating func addWipe(of host: Int, from begin: Instant, to end: Instant) {
    add(.crash(host), at: begin)
    add(.wipe(host), at: begin)
    add(.start(host), at: end)
  }

  /// Starts a voter once without its disk, and then with it again.
  fileprivate mutating func addEmptyStart(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    let voter = generator.pick(roles.voters)
    addRestart(of: voter, after: .mount(voter, false), at: begin)
    addRestart(of: voter, after: .mount(voter, true), at: end)
  }

  /// Makes a voter forget some writes. A minority has missed them, and the voters that know them may be down then.
  fileprivate mutating func addRestore(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    var voters = roles.voters
    generator.shuffle(&voters)
    let restored = voters.removeLast()
    let behind = Array(voters.prefix(voters.count / 2))
    let middle = begin + (end - begin) / 2
    add(.backUp(restored), at: begin)
    addCut(Impairment.partition([behind, roles.voters.filter { !behind.contains($0) }]), from: begin, to: middle)
    addRestart(of: restored, after: .restore(restored), at: middle)
    for voter in voters.dropFirst(behind.count) where generator.chance(0.8) {
      add(.crash(voter), at: middle)
      add(.start(voter), at: end)
    }
    for _ in 0..<8 { addBurst(around: time(within: end - begin + .microseconds(1), of: begin)) }
  }

  private mutating func addRestart(of host: Int, after change: Action, at time: Instant) {
    for action in [.crash(host), change, .start(host)] { add(action, at: time) }
  }

  /// Partitions some voters from each other. They stay members, because the other nodes reach them all.
  fileprivate mutating func addVoterPartition(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    var groups: [[Int]] = [[], [], []]
    for voter in roles.voters where generator.chance(0.8) { groups[generator.below(groups.count)].append(voter) }
    addCut(Impairment.partition(groups), from: begin, to: end)
  }

  /// Runs a follower under a voter's name for a while. Often the voter is cut off meanwhile, with operations on their
  /// way, so that it loses its seat without hearing of it.
  fileprivate mutating func addDuplicateName(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    guard !roles.followers.isEmpty, roles.voters.count > 1 else { return }
    let host = generator.pick(roles.followers)
    let voter = generator.pick(Array(roles.voters.dropFirst()))
    addRestart(of: host, after: .rename(host, as: voter), at: begin)
    addRestart(of: host, after: .rename(host, as: host), at: end)
    guard generator.chance(0.6) else { return }
    let others = (0..<hosts).filter { $0 != voter }
    // The voter's last batch gets out, and the commit does not get back.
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
    let pace = Duration.milliseconds(generator.pick([60, 200, 600]))
    add(.worsen(id, conditions), at: begin)
    add(.end(id), at: end)
    var next = begin
    while next < end {
      addBurst(around: next)
      next = time(within: .milliseconds(100), of: next)
    }
    next = time(within: pace, of: begin)
    while next < end {
      addShortFault(roles, from: next, to: min(time(within: pace, of: next), end))
      next = time(within: pace, of: next)
    }
  }

  private mutating func addShortFault(_ roles: ConsensusRoles, from begin: Instant, to end: Instant) {
    let voter = generator.pick(roles.voters)
    let others = (0..<hosts).filter { $0 != voter }
    switch generator.below(10) {
    case 0, 1: addCut(Impairment.partition([[voter], others]), from: begin, to: end)
    case 2: addCut([Impairment(from: others, to: [voter])], from: begin, to: end)
    case 3: addCut([Impairment(from: [voter], to: others.filter { _ in generator.chance(0.7) })], from: begin, to: end)
    case 4:
      add(.pause(voter), at: begin)
      add(.resume(voter), at: end)
    case 5: addWipe(of: voter, from: begin, to: end)
    case 6: addDuplicateName(roles, from: begin, to: end)
    case 7: addPowerCut(roles, from: begin, to: end)
    default:
      add(.crash(voter), at: begin)
      add(.start(voter), at: generator.chance(0.5) ? begin : end)
    }
  }
}
