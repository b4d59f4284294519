// Figures of the protocol, printed and held to bounds. Every test run has a few; a release build with `UNUM_FIGURES=1`
// has many: `UNUM_FIGURES=1 swift test -c release -Xswiftc -enable-testing --filter FiguresTests`.

import Foundation
import Testing
import UnumCore
import UnumSimulation

private func lossy(_ loss: Double) -> NetworkConditions {
  var conditions = NetworkConditions.lan
  conditions.loss = loss
  return conditions
}

@Suite(.simulationThreads) struct FiguresTests {
  private static func ends(of end: Experiment.FailureKind, hosts: Int, loss: Double) throws -> Distribution {
    var found = Distribution()
    for seed in 1...(isFull ? 10 : 2) {
      found.add(
        try Experiment(hosts: hosts, conditions: lossy(loss), seed: UInt64(seed)).detectionTimes(
          of: end, count: isFull ? 20 : 5))
    }
    return found
  }

  @Test(arguments: isFull ? [5, 20, 50] : [5], [0, 0.2])
  func `all detect a vanished machine within 1.4 s in half the cases, and within 2 s in nearly all`(
    hosts: Int, loss: Double
  ) throws {
    let found = try Self.ends(of: .machine, hosts: hosts, loss: loss)
    print("machine vanishes, n = \(hosts), loss \(loss): \(found)")
    #expect(found.median < 1.4)
    #expect(found.percentile(99) < 2)
  }

  /// Without loss: two pings, four more, and their transit times. With it, each node waits for its own port's refusal.
  @Test(arguments: isFull ? [5, 20, 50] : [5, 20], [0, 0.2])
  func `all detect a killed process at once`(hosts: Int, loss: Double) throws {
    let found = try Self.ends(of: .process, hosts: hosts, loss: loss)
    print("process killed, n = \(hosts), loss \(loss): \(found)")
    #expect(found.median < (loss > 0 ? 0.3 : 0.08))
    #expect(found.percentile(99) < (loss > 0 ? 1 : 0.3))
  }

  @Test(arguments: isFull ? [5, 20, 50, 100] : [5, 20], [0, 0.2])
  func `a write is on all nodes within milliseconds`(hosts: Int, loss: Double) throws {
    var found = Distribution()
    for seed in 1...(isFull ? 10 : 2) {
      found.add(try Experiment(hosts: hosts, conditions: lossy(loss), seed: UInt64(seed)).writes(isFull ? 100 : 10))
    }
    print("write, n = \(hosts), loss \(loss): \(found)")
    #expect(found.median < 0.1)
  }

  @Test(arguments: isFull ? [5, 20, 50] : [5])
  func `no running node is declared dead at 20 % loss`(hosts: Int) throws {
    var (suspicions, deaths) = (0, 0)
    let hours: Double = isFull ? 60 / Double(hosts) : 0.05
    for seed in 1...(isFull ? 4 : 1) {
      let found = try Experiment(hosts: hosts, conditions: lossy(0.2), seed: UInt64(seed))
        .falseAlarms(for: .seconds(3600 * hours))
      suspicions += found.suspicions
      deaths += found.deaths
    }
    let nodeHours = hours * Double(hosts) * (isFull ? 4 : 1)
    print("20 % loss, n = \(hosts), \(nodeHours) node-hours: \(suspicions) false suspicions, \(deaths) false deaths")
    #expect(deaths == 0)
  }

  @Test(arguments: isFull ? [5, 20, 50] : [5, 20])
  func `an idle node sends little`(hosts: Int) throws {
    let quiet = try Experiment(hosts: hosts).idleTraffic(for: .seconds(isFull ? 300 : 20))
    let lossy = try Experiment(hosts: hosts, conditions: lossy(0.2)).idleTraffic(for: .seconds(isFull ? 300 : 20))
    print("idle, n = \(hosts): \(quiet); at 20 % loss: \(lossy)")
    #expect(quiet.bytes < 700)
  }

  @Test(arguments: isFull ? [6, 20] : [6])
  func `a partition longer than the memory of the dead heals`(hosts: Int) throws {
    var settings = Settings()
    settings.tombstoneLifetime = .seconds(30)
    var found = Distribution()
    for seed in 1...(isFull ? 20 : 3) {
      let experiment = Experiment(hosts: hosts, settings: settings, seed: UInt64(seed))
      found.add(try experiment.heal(after: .seconds(120)).inSeconds)
    }
    print("heal of \(hosts) hosts after the dead were forgotten: \(found)")
    #expect(found.maximum < 10)
  }

  @Test(arguments: [1, 3, 30], isFull ? [5, 20] : [5])
  func `a stopped process comes back, and accuses nobody`(seconds: Int, hosts: Int) throws {
    var back = Distribution()
    var outcomes = Experiment.PauseOutcome()
    for seed in 1...(isFull ? 20 : 3) {
      let outcome = try Experiment(hosts: hosts, seed: UInt64(seed)).pause(for: .seconds(seconds))
      back.add(outcome.recoveryTime.inSeconds)
      outcomes.calledDead += outcome.calledDead
      outcomes.othersSuspected += outcome.othersSuspected
      outcomes.othersCalledDead += outcome.othersCalledDead
    }
    print("pause of \(seconds) s, n = \(hosts): back \(back), \(outcomes)")
    #expect(outcomes.othersCalledDead == 0)
  }

  /// If writes came faster than pushes may follow each other, they would not be on top of one another.
  @Test(arguments: [100, 300], isFull ? [5, 20] : [5])
  func `writes that take turns, each on top of the one before, are not reported as lost`(gap: Int, hosts: Int) throws {
    var lost = 0
    for seed in 1...(isFull ? 10 : 2) {
      lost += try Experiment(hosts: hosts, seed: UInt64(seed)).falseLosses(of: 200, apart: .milliseconds(gap))
    }
    print("writes by turns \(gap) ms apart, n = \(hosts): \(lost) of \(isFull ? 2000 : 400) told as lost")
    #expect(lost == 0)
  }

  @Test(arguments: isFull ? [5, 20] : [5])
  func `a node that is cut off from all others soon declares them dead`(hosts: Int) throws {
    var found = Distribution()
    for seed in 1...(isFull ? 10 : 2) {
      found.add(try Experiment(hosts: hosts, seed: UInt64(seed)).isolation()?.inSeconds ?? 300)
    }
    print("cut off from all, n = \(hosts): \(found)")
    #expect(found.maximum < 30)
  }

  @Test(arguments: [2, 10, 60])
  func `a crash a minute after a stop is found as soon as any`(quiet: Int) throws {
    var found = Distribution()
    for seed in 1...(isFull ? 20 : 5) {
      let experiment = Experiment(hosts: 5, seed: UInt64(seed))
      let time = try experiment.detectionTime(afterPauseOf: .milliseconds(1200 + 100 * seed), quietFor: .seconds(quiet))
      found.add(time?.inSeconds ?? 300)
    }
    print("crash \(quiet) s after a stop of 1.3 s and more: \(found)")
    // Right after a stall the others still give it more time, and trust themselves less; a minute later they do not.
    #expect(found.maximum < (quiet < 60 ? 15 : 3))
  }
}
