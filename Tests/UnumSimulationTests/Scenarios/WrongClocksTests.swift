// Wrong wall clocks. An error of a day does no harm, and an error of a year no lasting harm. With larger errors, the
// cluster recovers once the clocks are corrected. No case needs a restart.

import Testing
import UnumCore

@testable import UnumSimulation

private let day = Duration.seconds(86_400)
private let year = day * 365

extension Generator {
  /// A clock error of up to `limit` in either direction.
  fileprivate mutating func clockOffset(upTo limit: Duration) -> Duration {
    .microseconds(below(2 * Int(limit.microseconds))) - limit
  }
}

extension Action {
  /// An outsider sends the host a value over HTTP, with the highest generation that the host's clock allows.
  fileprivate static func notifyAtCeiling(host: Int, value: Int64) -> Action {
    .notifyNearCeiling(host, below: 0, value)
  }
}

@Suite(.simulationThreads) struct WrongClocksTests {
  /// A node takes any time before Unum's release date for that date, which would hide a clock that is far behind.
  private static var withoutReleaseDate: Settings {
    var settings = Settings()
    settings.released = 0
    return settings
  }

  /// A converged cluster with one host for each clock offset.
  private func makeCluster(seed: UInt64, offsets: [Duration], settings: Settings = withoutReleaseDate) -> Cluster {
    var configuration = ClusterConfiguration(seed: seed, hosts: offsets.count)
    configuration.settings = settings
    configuration.clockOffsets = offsets
    var cluster = Cluster(configuration)
    cluster.settle(within: .seconds(30))
    return cluster
  }

  // MARK: Failure detection

  /// Kills the last host, and returns the seconds until all others have declared it dead.
  private func detectionTime(seed: UInt64, offsets: [Duration]) -> Double {
    var cluster = makeCluster(seed: seed, offsets: offsets)
    // Each seed crashes the host at a different moment of the probe period.
    let jitter = Duration.milliseconds(seed * 37)
    cluster.run(for: .seconds(5) + jitter)
    let start = cluster.time
    cluster.perform(.crash(offsets.count - 1))
    let survivors = cluster.running
    cluster.run(until: start + .seconds(60)) { cluster in
      survivors.allSatisfy { cluster.activeMembers(of: $0) == survivors.count }
    }
    #expect(cluster.violation == nil)
    return (cluster.time - start).inSeconds
  }

  enum Skew: CaseIterable, Sendable {
    case allCorrect
    case allWithinADay
    /// Just beyond the two days by which clocks can differ if each is within a day of the truth.
    case oneHostBehindByOverTwoDays
    case oneHostBehindByAYear
    case crashedHostAheadByAYear

    func offsets(hosts: Int, seed: UInt64) -> [Duration] {
      var generator = Generator(seed: seed)
      var offsets = [Duration](repeating: .zero, count: hosts)
      switch self {
      case .allCorrect: break
      case .allWithinADay: offsets = offsets.map { _ in generator.clockOffset(upTo: day) }
      case .oneHostBehindByOverTwoDays: offsets[1] -= day * 2 + .seconds(1)
      case .oneHostBehindByAYear: offsets[1] -= year
      case .crashedHostAheadByAYear: offsets[hosts - 1] += year
      }
      return offsets
    }
  }

  @Test(arguments: Skew.allCases)
  func `wrong clocks do not slow the detection of a crash`(skew: Skew) {
    let times = (1...40).map { seed in detectionTime(seed: seed, offsets: skew.offsets(hosts: 8, seed: seed)) }

    let median = times.sorted()[times.count / 2]
    let maximum = times.max()!
    print("clocks, \(skew): a crash is known to all after \(median) s in the median and \(maximum) s at most")
    #expect(median < 1.4)
    #expect(maximum < 2.5)
  }

  // MARK: Convergence after faults

  /// We leave out faults that turn clocks, because the test turns them itself. We also leave out timed and forced
  /// writes, whose timers would outlast the faults, and the faults that need further hosts.
  private static let kinds = FaultKind.plain.filter {
    ![.clockJump, .clockSkew, .unsetClock, .restartInThePast, .timedWrites, .forcedWrites].contains($0)
      && !$0.needsGuests
  }

  /// Runs a minute of random faults, in which a random clock jumps every three seconds.
  private func clusterAfterFaults(seed: UInt64, maximumOffset: Duration, correctsClocks: Bool) -> Cluster {
    let hosts = 5
    var generator = Generator(seed: seed)
    var offsets = (0..<hosts).map { _ in generator.clockOffset(upTo: maximumOffset) }
    // As in a trial, the first three hosts join each other, and each further host joins one of those.
    let seedsByHost: [[[Int]]] = [.hosts(0, 1, 2), .hosts(0, 1, 2), .hosts(0, 1, 2), .hosts(0), .hosts(1)]
    var configuration = ClusterConfiguration(seed: seed, seeds: seedsByHost)
    configuration.settings = Self.withoutReleaseDate
    configuration.clockOffsets = offsets
    var cluster = Cluster(configuration)

    func setClock(of host: Int, to offset: Duration, at time: Instant) {
      cluster.schedule(.turnClock(host, by: offset - offsets[host]), at: time)
      offsets[host] = offset
    }

    let start = cluster.time + .seconds(3)
    let schedule = Schedule(seed: seed, hosts: hosts, kinds: Self.kinds, start: start, duration: .seconds(60))
    for (time, action) in schedule.planned { cluster.schedule(action, at: time) }
    for second in stride(from: 1, to: 60, by: 3) {
      let time = start + .seconds(second)
      let offset = generator.clockOffset(upTo: maximumOffset)
      setClock(of: generator.below(hosts), to: offset, at: time)
      // The worst that an outsider can do: send the highest generation that a host's clock allows.
      let notify = Action.notifyAtCeiling(host: generator.below(hosts), value: Int64(second))
      cluster.schedule(notify, at: time + .milliseconds(500))
    }
    if correctsClocks {
      for host in 0..<hosts { setClock(of: host, to: .zero, at: schedule.end) }
    }
    cluster.run(until: schedule.end + .seconds(5))
    return cluster
  }

  private func requireLastingConvergence(of cluster: inout Cluster) throws {
    // As after a trial, the faults may have left every node without a value, and a seed silent.
    cluster.remedies = Remedies()
    cluster.settle(within: .seconds(240))
    cluster.run(for: .seconds(60))
    cluster.settle(within: .seconds(120))
    QuiescenceCheck.run(on: &cluster)
    try cluster.check()
  }

  @Test(arguments: 1...10 as ClosedRange<UInt64>)
  func `a cluster converges though its clocks are wrong by up to a year`(seed: UInt64) throws {
    var cluster = clusterAfterFaults(seed: seed, maximumOffset: year, correctsClocks: false)
    try requireLastingConvergence(of: &cluster)
  }

  @Test(arguments: 1...10 as ClosedRange<UInt64>)
  func `nodes whose clocks were wrong by decades converge once they are set right`(seed: UInt64) throws {
    var cluster = clusterAfterFaults(seed: seed, maximumOffset: year * 40, correctsClocks: true)
    try requireLastingConvergence(of: &cluster)
  }

  // MARK: Writes

  private static let offsets: [Duration] = [.seconds(5), .seconds(-5), day, day * -1, year, year * -1, HostClock.unset]

  @Test(arguments: offsets)
  func `writes converge, and leave the value writable, with a wrong clock`(offset: Duration) {
    let settings = offset == HostClock.unset ? Settings() : Self.withoutReleaseDate
    var cluster = makeCluster(seed: 5, offsets: [offset, .zero, .zero], settings: settings)
    let writers = [1, 0, 2, 0, 1]

    for (number, writer) in writers.enumerated() {
      let value = Int64(number % 2)
      cluster.write(value, on: writer)
      cluster.run(for: .seconds(3))
      #expect(cluster.values == [value, value, value])
    }
    #expect(cluster.violation == nil)
  }

  /// Nodes with correct clocks refuse the notify's generation, so its value survives only if all clocks were wrong.
  @Test(arguments: [(wrongClocks: 1, finalValue: 7), (wrongClocks: 5, finalValue: 666)])
  func `one notify cannot wedge a node whose clock was decades ahead`(wrongClocks: Int, finalValue: Int64) {
    // The ceiling for members is 25 years above that for notifies.
    let offset = year * 30
    let offsets = (0..<5).map { host in host < wrongClocks ? offset : .zero }
    var cluster = makeCluster(seed: 3, offsets: offsets)
    cluster.write(7, on: 4)
    cluster.run(for: .seconds(2))

    cluster.perform(.notifyAtCeiling(host: 0, value: 666))
    cluster.run(for: .seconds(10))
    for host in 0..<wrongClocks {
      cluster.perform(.turnClock(host, by: .zero - offset))
      cluster.run(for: .seconds(3))
    }
    cluster.settle(within: .seconds(10))

    #expect(Set(cluster.values) == [finalValue])
    QuiescenceCheck.run(on: &cluster)
    #expect(cluster.violation == nil)
  }
}
