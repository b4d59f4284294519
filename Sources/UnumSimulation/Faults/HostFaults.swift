internal import UnumCore

/// Plans the faults of processes and machines: restarts, pauses, overload, clocks, disks and keys.
enum HostFaults {
  private static let secondsPerDay = 86_400

  static func plan(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    switch kind {
    case .pause, .longPause, .busyHost, .clockJump: planTimingFaults(kind, &episodes)
    case .clockSkew: planSkews(&episodes)
    case .unsetClock: planUnsetClocks(&episodes)
    case .refusedHTTP: planRefusals(&episodes)
    case .resets, .halfOpen:
      episodes.plan(every: 5, lasting: 1) { episodes, begin, _ in
        let host = episodes.randomHost()
        let action: Action = kind == .resets ? .reset(host) : .forget(host)
        episodes.add(action, at: begin)
      }
    case .idleTimeout:
      // A node uses each connection every six seconds, so some of these timeouts expire and others do not.
      episodes.plan(every: 20, lasting: 30) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.setIdleTimeout(host, .seconds(episodes.generator.number(in: 1...10))), at: begin)
        episodes.add(.setIdleTimeout(host, nil), at: end)
      }
    case .proxy:
      episodes.plan(every: 20, lasting: 20) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.proxy(host, isOn: true), at: begin)
        episodes.add(.proxy(host, isOn: false), at: end)
      }
    case .renumbering:
      episodes.plan(every: 30, lasting: 4) { episodes, begin, end in
        let host = episodes.randomHost()
        episodes.add(.renumber(host), at: begin)
        episodes.add(.detect(host), at: end)
      }
    case .overload: planOverload(&episodes)
    case .duplicateAddress: planDuplicates(&episodes)
    case .brokenDisk, .fullDisk: planDisks(kind, &episodes)
    case .slowDisk: planSlowDisks(&episodes)
    case .hangingDisk: planHangingDisks(&episodes)
    case .rotation: planRotations(&episodes)
    default: planRestarts(kind, &episodes)
    }
  }

  private static func planRestarts(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 10) { episodes, begin, end in
      var targets = [episodes.randomHost()]
      // All processes end at once, and later all join at once.
      if kind == .restartOfAll { targets = Array(0..<episodes.hosts) }
      if kind == .crashOfMany { targets = (0..<episodes.hosts).filter { _ in episodes.generator.chance(0.7) } }
      for host in targets {
        switch kind {
        case .leave: episodes.add(.leave(host), at: begin)
        case .vanish: episodes.add(.vanish(host), at: begin)
        default: episodes.add(.crash(host), at: begin)
        }
        switch kind {
        case .move: episodes.add(.move(host), at: end)
        case .restartInThePast:
          episodes.add(.turnClock(host, by: .seconds(-episodes.generator.below(secondsPerDay))), at: end)
        // Most restarts upgrade and the others downgrade, so that the cluster ends up with both versions.
        case .upgrade: episodes.add(.upgrade(host, episodes.generator.chance(0.7)), at: end)
        case .clockDrift: episodes.add(.drift(host, Int64(episodes.generator.number(in: -1000...1000))), at: end)
        default: break
        }
        episodes.add(.start(host), at: end)
      }
    }
  }

  private static func planTimingFaults(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    let meanLength: Int64 = kind == .longPause ? 30 : 3
    episodes.plan(every: 15, lasting: meanLength) { episodes, begin, end in
      let host = episodes.randomHost()
      switch kind {
      case .busyHost:
        episodes.add(.slow(host, .milliseconds(episodes.generator.number(in: 1...400))), at: begin)
        episodes.add(.slow(host, .zero), at: end)
      case .clockJump:
        let maximumJump = 5 * secondsPerDay
        let jump = episodes.generator.number(in: -maximumJump...maximumJump)
        episodes.add(.turnClock(host, by: .seconds(jump)), at: begin)
      default:
        episodes.add(.pause(host), at: begin)
        episodes.add(.resume(host), at: end)
      }
    }
  }

  /// Plans wall clocks that are wrong for a while, and then step back to where they were. The errors range from too
  /// small to count as a step, to most of a year.
  private static func planSkews(_ episodes: inout EpisodeGenerator) {
    let errors: [Duration] = [.milliseconds(200), .seconds(3), .seconds(120), .seconds(300 * secondsPerDay)]
    episodes.plan(every: 5, lasting: 10) { episodes, begin, end in
      let host = episodes.randomHost()
      let error = episodes.generator.pick(errors) * episodes.generator.either(1, or: -1)
      episodes.add(.turnClock(host, by: error), at: begin)
      episodes.add(.turnClock(host, by: .zero - error), at: end)
    }
  }

  /// Plans machines without a battery: they restart in 1970, and get the time later.
  private static func planUnsetClocks(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 10) { episodes, begin, end in
      let host = episodes.randomHost()
      episodes.addRestart(of: host, after: .turnClock(host, by: HostClock.unset), at: begin)
      episodes.add(.turnClock(host, by: .zero - HostClock.unset), at: end)
    }
  }

  /// Plans hosts that share one core, which handles from 50 to 2,000 datagrams a second.
  private static func planOverload(_ episodes: inout EpisodeGenerator) {
    episodes.planSwitch(every: 20, lasting: 5) { episodes, id in
      let alwaysIncluded = episodes.randomHost()
      let sharers = (0..<episodes.hosts).filter { $0 == alwaysIncluded || episodes.generator.chance(0.3) }
      let processor = CPUModel(cores: 1, perDatagram: .microseconds(episodes.generator.number(in: 500..<20_000)))
      return .share(id, processor, among: sharers)
    }
  }

  /// Plans ports that refuse connections. Half of them recover with the end of the episode. The others refuse until
  /// their process ends, so they may outlast the trial's other faults.
  private static func planRefusals(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 30, lasting: 20) { episodes, begin, end in
      let host = episodes.randomHost()
      episodes.add(.refuseHTTP(host, true), at: begin)
      if episodes.generator.chance(0.5) { episodes.add(.refuseHTTP(host, false), at: end) }
    }
  }

  /// Plans failed and full disks. The process restarts afterwards, or it would take no writes after the faults.
  private static func planDisks(_ kind: FaultKind, _ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 10) { episodes, begin, end in
      let host = episodes.randomHost()
      if kind == .fullDisk {
        episodes.add(.fillDisk(host, isFull: true), at: begin)
        // In half of the cases somebody restarts the process while the disk is still full.
        if episodes.generator.chance(0.5) {
          episodes.add(.crash(host), at: begin)
          episodes.add(.start(host), at: begin)
        }
        episodes.add(.fillDisk(host, isFull: false), at: end)
      } else {
        episodes.add(.breakDisk(host), at: begin)
      }
      episodes.add(.crash(host), at: end)
      episodes.add(.start(host), at: end)
    }
  }

  /// Plans syncs of 0.1 to 3 s, on one disk or on all.
  private static func planSlowDisks(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 20, lasting: 5) { episodes, begin, end in
      let delay = Duration.milliseconds(episodes.generator.number(in: 100..<3000))
      let affectsAll = episodes.generator.chance(0.5)
      let hosts = affectsAll ? Array(0..<episodes.hosts) : [episodes.randomHost()]
      for host in hosts {
        episodes.add(.slowDisk(host, delay), at: begin)
        episodes.add(.slowDisk(host, .zero), at: end)
      }
    }
  }

  /// Plans syncs that succeed only after their node has given up on them.
  private static func planHangingDisks(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 60, lasting: 5) { episodes, begin, end in
      let host = episodes.randomHost()
      let longerThanNodesWait = Duration.seconds(31)
      episodes.add(.slowDisk(host, longerThanNodesWait), at: begin)
      episodes.add(.slowDisk(host, .zero), at: end)
    }
  }

  /// Plans key rotations. Each host takes each step at a random time, but all finish a step before the next begins. The
  /// first episode switches encryption on: hosts prefer it, and then require it. Each later episode rotates the key:
  /// hosts add the new key, encrypt with it, and drop the old one.
  private static func planRotations(_ episodes: inout EpisodeGenerator) {
    var key = SimulatedKey.first
    var isFirst = true
    episodes.plan(every: 15, lasting: 10) { episodes, begin, end in
      let next = SimulatedKey(key.number + 1)
      let enablingSteps = [KeyRing([key], mode: .prefer), KeyRing([key])]
      let rotationSteps = [KeyRing([key, next]), KeyRing([next, key]), KeyRing([next])]
      let steps = isFirst ? enablingSteps : rotationSteps
      let stepLength = Duration.microseconds((end - begin).microseconds / Int64(steps.count))
      for (number, ring) in steps.enumerated() {
        let stepStart = begin + stepLength * number
        for host in 0..<episodes.hosts {
          let wait = episodes.generator.duration(below: stepLength)
          if let ring { episodes.add(.rekey(host, ring), at: stepStart + wait) }
        }
      }
      if !isFirst { key = next }
      isFirst = false
    }
  }

  /// Plans processes that advertise another's address. Such a process never becomes a member, so the host restarts with
  /// its own address when the episode ends.
  private static func planDuplicates(_ episodes: inout EpisodeGenerator) {
    episodes.plan(every: 40, lasting: 15) { episodes, begin, end in
      let host = episodes.randomHost()
      let other = episodes.randomHost()
      guard other != host else { return }
      episodes.addRestart(of: host, after: .advertise(host, as: other), at: begin)
      episodes.addRestart(of: host, after: .advertise(host, as: nil), at: end)
    }
  }
}
