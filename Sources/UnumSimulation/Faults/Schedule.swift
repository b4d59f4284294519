// A schedule of faults, drawn from a seed before the run begins.
//
// Each kind of fault draws from its own generator. So you can leave out one kind to narrow down a failure, and the
// other kinds keep their times. With voters, some clients' requests are timed by faults, so they do change when a fault
// is left out.

package import UnumCore

/// The actions of a trial, with their times.
package struct Schedule: Sendable {
  /// With voters, clients set only multiples of this number. No trial has this many additions of 1, so a value shows
  /// which `.set` it descends from (see `ClientHistory`).
  package static let valueSpacing: Int64 = 1_000_000

  /// The planned actions, not sorted by time.
  package private(set) var planned: [(time: Instant, action: Action)] = []
  /// When all faults have ended.
  package let end: Instant
  /// The latest time at which a process starts. A host that is leaving when the faults end cannot restart at once.
  package var lastStart: Instant { end + .milliseconds(1500) }
  /// The number of episodes of each kind of fault.
  package private(set) var counts: [(kind: FaultKind, episodes: Int)] = []

  /// Draws a schedule. With `drawsRates`, the seed also decides how often each kind comes: from half as often as usual
  /// to four times. With `writesSwitch`, all values are 0 or 1. Hosts that are not `isWantedInTheEnd` may stay down
  /// after the faults.
  package init(
    seed: UInt64, hosts: Int, kinds: [FaultKind], start: Instant, duration: Duration, drawsRates: Bool = false,
    writesSwitch: Bool = false, roles: ConsensusRoles? = nil, isWantedInTheEnd: (Int) -> Bool = { _ in true }
  ) {
    end = start + duration
    for kind in kinds {
      var episodes = EpisodeGenerator(of: kind, seed: seed, hosts: hosts, from: start, to: end, drawsRate: drawsRates)
      Schedule.plan(kind, roles, &episodes)
      planned += episodes.planned
      counts.append((kind, episodes.count))
    }
    if roles != nil {
      // The inverted seed keeps these draws apart from those of the `operations` episodes.
      addClients(EpisodeGenerator(of: .operations, seed: ~seed, hosts: hosts, from: start, to: end, drawsRate: false))
    }
    if writesSwitch {
      assignSwitchValues(seed: seed)
    } else if roles != nil {
      assignUniqueValues()
    }
    var generator = Generator(seed: seed, for: "end")
    for host in 0..<hosts {
      // The first host always returns. For the others we draw before we ask `isWantedInTheEnd`, so that its result does
      // not shift later draws.
      let mayStayDown = host > 0 && generator.chance(0.1)
      repair(host, staysDown: mayStayDown && !isWantedInTheEnd(host))
    }
  }

  private static func plan(_ kind: FaultKind, _ roles: ConsensusRoles?, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .loss, .burstLoss, .slowNetwork, .heavyTail, .duplication, .reordering, .corruption, .truncation, .replay:
      NetworkFaults.plan(kind, &episodes)
    case .oneWayCut, .partition, .manyWayPartition, .partialPartition, .lossyLink, .flappingLink, .outage, .firewall,
      .smallPaths, .portMapping:
      PathFaults.plan(kind, &episodes)
    case .crash, .crashOfMany, .vanish, .restartOfAll, .restartInThePast, .move, .leave, .duplicateAddress, .upgrade,
      .pause, .longPause, .busyHost, .clockJump, .clockDrift, .refusedHTTP, .resets, .halfOpen, .idleTimeout, .proxy,
      .brokenDisk, .fullDisk, .slowDisk, .hangingDisk, .rotation, .renumbering, .overload, .clockSkew, .unsetClock:
      HostFaults.plan(kind, &episodes)
    case .lostNames, .oddNames, .falseNames, .noise, .lies, .forgeries, .flood, .writes, .notifies, .highNotifies,
      .copies, .slowNames:
      OutsideFaults.plan(kind, &episodes)
    case .emptiedDisk, .secondCluster, .triedAlone:
      precondition(roles == nil, "\(kind) needs a cluster without voters")
      IdentityEpisodes.plan(kind, &episodes)
    case .sites: NetworkFaults.planSites(&episodes)
    case .timedWrites: TimedWriteEpisodes.plan(hasVoters: roles != nil, &episodes)
    case .forcedWrites: TimedWriteEpisodes.planForced(&episodes)
    case .splitWrites: SplitWriteEpisodes.plan(&episodes)
    case .operations, .turmoil, .powerCut, .wipedDisk, .duplicateName, .forgedVotes, .voterPartition, .emptyStart,
      .restoredDisk, .clonedDisk, .fullBatches:
      guard let roles else { preconditionFailure("\(kind) needs voters") }
      VoterEpisodes.plan(kind, roles, &episodes)
    }
  }

  /// Adds clients' operations just before faults, so that the faults hit rounds in progress.
  private mutating func addClients(_ episodes: EpisodeGenerator) {
    var episodes = episodes
    for (time, action) in planned {
      switch action {
      case .crash(let host), .vanish(let host), .pause(let host), .leave(let host), .breakDisk(let host):
        let asksFaultyHost = episodes.generator.chance(0.5)
        let target = asksFaultyHost ? host : episodes.randomHost()
        episodes.addBurst(around: time, on: target)
      case .impair, .slowDisk: episodes.addBurst(around: time)
      default: break
      }
    }
    planned += episodes.planned
  }

  /// Gives each planned `.set` and `.setTimed` a unique value (see `ClientHistory`).
  private mutating func assignUniqueValues() {
    var value: Int64 = 0
    func nextValue() -> Int64 {
      value += Schedule.valueSpacing
      return value
    }
    for index in planned.indices {
      switch planned[index].action {
      case .set(let host, _): planned[index].action = .set(host, nextValue())
      case .write(let host, var write):
        write.change = .set(nextValue())
        planned[index].action = .write(host, write)
      case .operate(let host, .set, let condition, let timeout):
        planned[index].action = .operate(host, .set(nextValue()), if: condition, within: timeout)
      case .operate(let host, .setTimed(_, let duration, let then), let condition, let timeout):
        let timedValue = nextValue()
        let finalValue = then == nil ? nil : nextValue()
        let change = Write.Change.setTimed(timedValue, for: duration, then: finalValue)
        planned[index].action = .operate(host, change, if: condition, within: timeout)
      default: break
      }
    }
  }

  /// Makes every planned write one of 0 or 1, or of the lowest bit. Distinct values would hide each bug that mistakes
  /// one write for another.
  private mutating func assignSwitchValues(seed: UInt64) {
    var generator = Generator(seed: seed, for: "switch values")
    for index in planned.indices {
      let value = Int64(generator.below(2))
      switch planned[index].action {
      case .set(let host, _): planned[index].action = .set(host, value)
      case .notify(let host, let ahead, _): planned[index].action = .notify(host, ahead: ahead, value)
      case .notifyNearCeiling(let host, let gap, _): planned[index].action = .notifyNearCeiling(host, below: gap, value)
      case .write(let host, var write):
        write.change = write.change.forSwitch
        planned[index].action = .write(host, write)
      case .operate(let host, .set, let condition, let timeout):
        planned[index].action = .operate(host, .set(value), if: condition, within: timeout)
      case .operate(let host, .add, let condition, let timeout):
        planned[index].action = .operate(host, .setBit(0, to: value == 1), if: condition, within: timeout)
      case .operate(let host, let change, let condition, let timeout):
        planned[index].action = .operate(host, change?.forSwitch, if: condition, within: timeout)
      default: break
      }
    }
  }

  /// Leaves out all that would make these hosts' clocks wrong.
  mutating func keepClocksRight(on hosts: [Int]) {
    planned.removeAll { _, action in
      switch action {
      case .turnClock(let host, _), .drift(let host, _): hosts.contains(host)
      default: false
      }
    }
  }

  /// Makes clients wait for this many copies in place of a majority, which nodes refuse unless they know the size.
  mutating func replaceMajority(withCount count: Int) {
    for index in planned.indices {
      guard case .write(let host, var write) = planned[index].action, write.copies == .majority else { continue }
      write.copies = .count(count)
      planned[index].action = .write(host, write)
    }
  }

  /// Repairs a host when the faults end. A few hosts stay down, so that trials cover both departures and returns.
  private mutating func repair(_ host: Int, staysDown: Bool) {
    planned.append((end, .slow(host, .zero)))
    planned.append((end, .resume(host)))
    guard !staysDown else { return }
    planned.append((end, .start(host)))
    // Start again in case the process was in the middle of leaving, which takes a second at most.
    planned.append((lastStart, .start(host)))
  }
}

extension Write.Change {
  /// This change, reduced to the lowest bit of its values. Equal changes stay equal.
  fileprivate var forSwitch: Write.Change {
    switch self {
    case .set(let value): .set(value & 1)
    case .setTimed(let value, let duration, let then): .setTimed(value & 1, for: duration, then: then.map { $0 & 1 })
    case .setBit(_, let isOn): .setBit(0, to: isOn)
    case .add: self
    }
  }
}
