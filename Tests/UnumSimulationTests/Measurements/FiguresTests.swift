// Measures the protocol's key figures, prints them, and checks them against bounds. A normal run uses few seeds and
// sizes. For many, run `UNUM_FIGURES=1 swift test -c release -Xswiftc -enable-testing --filter FiguresTests`.

import Foundation
import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct FiguresTests {
  private static func detectionTimes(of failure: Experiment.FailureKind, hosts: Int, loss: Double) throws
    -> Distribution
  {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 2, full: 10) {
      let experiment = Experiment(hosts: hosts, conditions: .lan(loss: loss), seed: seed)
      seconds.add(try experiment.detectionTimes(of: failure, count: isFullRun ? 20 : 5))
    }
    return seconds
  }

  @Test(arguments: isFullRun ? [5, 20, 50] : [5], [0, 0.2])
  func `all detect a vanished machine within 1.4 s in half the cases, and within 2 s in nearly all`(
    hosts: Int, loss: Double
  ) throws {
    let seconds = try Self.detectionTimes(of: .machine, hosts: hosts, loss: loss)

    print("machine vanishes, n = \(hosts), loss \(loss): \(seconds)")
    #expect(seconds.median < 1.4)
    #expect(seconds.percentile(99) < 2)
  }

  /// A killed process closes its connections and its port, so nodes need not wait for a probe. With loss, detection
  /// takes longer: each node waits until the port has refused that node's own connection.
  @Test(arguments: isFullRun ? [5, 20, 50] : [5, 20], [0, 0.2])
  func `all detect a killed process at once`(hosts: Int, loss: Double) throws {
    let seconds = try Self.detectionTimes(of: .process, hosts: hosts, loss: loss)

    print("process killed, n = \(hosts), loss \(loss): \(seconds)")
    let medianLimit = loss > 0 ? 0.3 : 0.08
    let tailLimit = loss > 0 ? 1 : 0.3
    #expect(seconds.median < medianLimit)
    #expect(seconds.percentile(99) < tailLimit)
  }

  @Test(arguments: isFullRun ? [5, 20, 50, 100] : [5, 20], [0, 0.2])
  func `a write is on all nodes within milliseconds`(hosts: Int, loss: Double) throws {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 2, full: 10) {
      let experiment = Experiment(hosts: hosts, conditions: .lan(loss: loss), seed: seed)
      seconds.add(try experiment.writes(isFullRun ? 100 : 10))
    }

    print("write, n = \(hosts), loss \(loss): \(seconds)")
    #expect(seconds.median < 0.1)
  }

  @Test(arguments: isFullRun ? [5, 20, 50] : [5])
  func `no running node is declared dead at 20 % loss`(hosts: Int) throws {
    // Each seed gets 60 node-hours in a full run, and otherwise three minutes.
    let hours: Double = isFullRun ? 60 / Double(hosts) : 0.05
    let seeds = randomSeeds(quick: 1, full: 4)
    var suspicions = 0
    var deaths = 0
    for seed in seeds {
      let experiment = Experiment(hosts: hosts, conditions: .lan(loss: 0.2), seed: seed)
      let alarms = try experiment.falseAlarms(for: .seconds(3600 * hours))
      suspicions += alarms.suspicions
      deaths += alarms.deaths
    }

    let nodeHours = hours * Double(hosts) * Double(seeds.count)
    print("20 % loss, n = \(hosts), \(nodeHours) node-hours: \(suspicions) false suspicions, \(deaths) false deaths")
    #expect(deaths == 0)
  }

  @Test(arguments: isFullRun ? [5, 20, 50] : [5, 20])
  func `an idle node sends little`(hosts: Int) throws {
    let duration = Duration.seconds(isFullRun ? 300 : 20)
    let quiet = try Experiment(hosts: hosts).idleTraffic(for: duration)
    let lossy = try Experiment(hosts: hosts, conditions: .lan(loss: 0.2)).idleTraffic(for: duration)

    print("idle, n = \(hosts): \(quiet); at 20 % loss: \(lossy)")
    // Bytes per node and second. With the default settings, a node sends about 680.
    #expect(quiet.bytes < 700)
  }

  @Test(arguments: isFullRun ? [6, 20] : [6])
  func `a partition longer than the tombstone lifetime heals`(hosts: Int) throws {
    var settings = Settings()
    settings.tombstoneLifetime = .seconds(30)
    var seconds = Distribution()
    for seed in randomSeeds(quick: 3, full: 20) {
      let experiment = Experiment(hosts: hosts, settings: settings, seed: seed)
      seconds.add(try experiment.heal(after: .seconds(120)).inSeconds)
    }

    print("heal of \(hosts) hosts after the dead were forgotten: \(seconds)")
    #expect(seconds.maximum < 10)
  }

  @Test(arguments: [1, 3, 30], isFullRun ? [5, 20] : [5])
  func `a paused process comes back, and accuses nobody`(seconds: Int, hosts: Int) throws {
    var recoveryTimes = Distribution()
    var outcomes = Experiment.PauseOutcome()
    for seed in randomSeeds(quick: 3, full: 20) {
      let outcome = try Experiment(hosts: hosts, seed: seed).pause(for: .seconds(seconds))
      recoveryTimes.add(outcome.recoveryTime.inSeconds)
      outcomes.calledDead += outcome.calledDead
      outcomes.othersSuspected += outcome.othersSuspected
      outcomes.othersCalledDead += outcome.othersCalledDead
    }

    print("pause of \(seconds) s, n = \(hosts): back \(recoveryTimes), \(outcomes)")
    #expect(outcomes.othersCalledDead == 0)
  }

  /// The gaps, in milliseconds, are longer than the interval between pushes. Faster writes would be concurrent.
  @Test(arguments: [100, 300], isFullRun ? [5, 20] : [5])
  func `writes that take turns, each on top of the one before, are not reported as lost`(gap: Int, hosts: Int) throws {
    let seeds = randomSeeds(quick: 2, full: 10)
    let writesPerSeed = 200
    var lost = 0
    for seed in seeds {
      lost += try Experiment(hosts: hosts, seed: seed).falseLosses(of: writesPerSeed, apart: .milliseconds(gap))
    }

    print("writes by turns \(gap) ms apart, n = \(hosts): \(lost) of \(writesPerSeed * seeds.count) told as lost")
    #expect(lost == 0)
  }

  @Test(arguments: isFullRun ? [5, 20] : [5])
  func `a node that is cut off from all others soon declares them dead`(hosts: Int) throws {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 2, full: 10) {
      let time = try Experiment(hosts: hosts, seed: seed).isolation()
      seconds.add(try #require(time).inSeconds)
    }

    print("cut off from all, n = \(hosts): \(seconds)")
    #expect(seconds.maximum < 30)
  }

  /// Right after a pause, the others give the member more time, and their own local health is worse.
  /// `quietSeconds` pass between the pause and the crash, and `limit` is the longest detection time in seconds.
  @Test(arguments: [
    (quietSeconds: 2, limit: 15.0),
    (quietSeconds: 10, limit: 15),
    (quietSeconds: 60, limit: 3),
  ])
  func `a pause slows the detection of a later crash for less than a minute`(quietSeconds: Int, limit: Double) throws {
    var seconds = Distribution()
    for seed in randomSeeds(quick: 5, full: 20) {
      let experiment = Experiment(hosts: 5, seed: seed)
      // Each seed has a different pause, from 1.3 s up.
      let pause = Duration.milliseconds(1200 + 100 * seed)
      let time = try experiment.detectionTime(afterPauseOf: pause, quietFor: .seconds(quietSeconds))
      seconds.add(try #require(time).inSeconds)
    }

    print("crash \(quietSeconds) s after a stop of 1.3 s and more: \(seconds)")
    #expect(seconds.maximum < limit)
  }
}
