// The promises of the SWIM paper (Das, Gupta, Motivala 2002), measured on real nodes: how soon somebody first notices a
// crash, what that costs, and how often somebody wrongly notices one.
//
// Each test prints the expectation next to the measurement, and allows only for chance: four standard errors, which one
// correct run in 16,000 exceeds. The seeds are fixed, so a run that passed passes again. Where the protocol differs
// from the paper's on purpose, the test has both expectations.
//
// Every `swift test` has a few runs. `UNUM_FIGURES=1 swift test -c release -Xswiftc -enable-testing --filter SwimTests`
// has many.

import Foundation
import TestHelpers
import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct SwimTests {
  /// Periods from a crash until the first probe of the crashed member begins, rounded up.
  private static func periodsToFirstProbe(crashes: Int, hosts: Int, settings: Settings) throws -> Distribution {
    var cluster = Cluster.acquainted(hosts: hosts, settings: settings)
    var generator = Generator(seed: 1)
    var periods = Distribution()
    for _ in 0..<crashes {
      // Let the cluster recover from the last crash, and choose a random moment within two periods for the next.
      let jitter = generator.below(2 * Int(settings.period.microseconds))
      cluster.run(for: settings.period * 6 + .microseconds(jitter))
      let victim = generator.below(hosts)
      let start = cluster.time
      let before = cluster.membershipLog.changes.count

      cluster.perform(.vanish(victim))
      let address = cluster.hosts[victim].address
      let isNoticed = cluster.run(until: start + settings.period * 60) { cluster in
        cluster.membershipLog.changes[before...].contains { $0.reason == .probeFailed && $0.address == address }
      }
      try #require(isNoticed)

      // The probe has just timed out. A probe that was in progress at the crash counts for the first period.
      let timeToProbe = cluster.time - start - settings.probeTimeout
      let period = (timeToProbe / settings.period).rounded(.up)
      periods.add(max(1, period))
      // The victim rejoins at once: nodes that suspect the old process accept the new one's record.
      cluster.perform(.start(victim))
      try cluster.check()
    }
    return periods
  }

  /// Section 3.1: with random targets, somebody probes a given member in a given period with probability 1 - 1/e. So
  /// the first such probe comes in period e/(e - 1) = 1.58 on average. A shuffled list (section 4.3) has nearly the
  /// same mean.
  ///
  /// Unum chooses every second target in address order, so every member is probed in every second period. Almost every
  /// crash therefore waits less than two periods.
  @Test func `a crash is first probed in period 1.58 by SWIM's choice, and in 1.3 by ours`() throws {
    let crashes = isFullRun ? 2000 : 40
    var inOrderSettings = Settings.plainSwim
    inOrderSettings.probesInOrder = true
    let table = Table()
    table.row("", "hosts", "expected", "measured", "most")
    for hosts in isFullRun ? [16, 64] : [16] {
      let swim = try Self.periodsToFirstProbe(crashes: crashes, hosts: hosts, settings: .plainSwim)
      let expectedMean = 1.582
      // A geometric distribution of this mean has the variance mean · (mean - 1) = 0.92.
      let swimStandardError = (0.92 / Double(crashes)).squareRoot()
      table.row("SWIM", "\(hosts)", formatted(expectedMean), formatted(swim.mean), formatted(swim.maximum))
      #expect(abs(swim.mean - expectedMean) < 4 * swimStandardError)

      let inOrder = try Self.periodsToFirstProbe(crashes: crashes, hosts: hosts, settings: inOrderSettings)
      // It takes one or two periods, rarely three: a standard deviation of 0.5.
      let inOrderStandardError = 0.5 / Double(crashes).squareRoot()
      table.row("in order", "\(hosts)", "1.3", formatted(inOrder.mean), formatted(inOrder.maximum))
      #expect(abs(inOrder.mean - 1.3) < 4 * inOrderStandardError)
      #expect(inOrder.maximum <= 4)
    }
  }

  /// Sections 3.1 and 5.1: each member sends a ping and an ack per period on average, at any size of the group. This is
  /// exact, because an idle cluster sends nothing else, and each probe is acknowledged.
  @Test func `a member sends two messages a period, at eight members and at a thousand`() throws {
    let table = Table()
    table.row("hosts", "expected", "measured", "bytes/s")
    var byteRates: [Double] = []
    for hosts in isFullRun ? [8, 32, 128, 512, 1000] : [8, 128, 1000] {
      var cluster = Cluster.acquainted(hosts: hosts, warmUp: .milliseconds(200))
      let sentBefore = cluster.sent
      let quickPeriods = hosts > 500 ? 2 : 20
      let periods = isFullRun ? 100 : quickPeriods

      cluster.run(for: Settings().period * periods)
      try cluster.check()

      let sent = cluster.sent - sentBefore
      let nodePeriods = Double(hosts * periods)
      let messagesPerPeriod = Double(sent.datagrams) / nodePeriods
      let bytesPerSecond = Double(sent.bytes) / nodePeriods / Settings().period.inSeconds
      byteRates.append(bytesPerSecond)
      table.row("\(hosts)", "2", formatted(messagesPerPeriod), formatted(bytesPerSecond))
      // The tolerance covers probes in progress at the start and the end, and early contacts with the seed.
      #expect(abs(messagesPerPeriod - 2) < 0.1)
    }
    // The packets do not grow with the group either.
    #expect(byteRates.max()! < byteRates.min()! * 1.05)
  }

  /// Section 3.1: a probe of an active member fails with probability (1 - m^2)(1 - m^4)^k, if a packet arrives with
  /// probability m and k helpers are asked, all of which are healthy. The paper's bound on false detections
  /// of a member in a period is e/(e - 1) times that. Slightly fewer fail, because another packet of the target may
  /// come instead of the ack.
  @Test func `without suspicion an active member is declared dead as often as the formula says`() throws {
    let table = Table()
    table.row("helpers", "loss", "expected", "measured", "bound", "deaths off", "deaths on")
    for (helpers, loss) in [(0, 0.05), (1, 0.1), (3, 0.2)] {
      let hosts = 32
      let seconds = isFullRun ? 400 : 12
      let withoutSuspicion = try Self.falseAlarms(
        hosts: hosts, helpers: helpers, loss: loss, seconds: seconds, usesSuspicion: false)
      let withSuspicion = try Self.falseAlarms(
        hosts: hosts, helpers: helpers, loss: loss, seconds: seconds, usesSuspicion: true)

      // A direct ping and its ack take two packets. Through a helper, they take four.
      let directPingFails = 1 - pow(1 - loss, 2)
      let indirectPingFails = 1 - pow(1 - loss, 4)
      let expected = directPingFails * pow(indirectPingFails, Double(helpers))
      let probes = Double(hosts * seconds) / Settings().period.inSeconds
      let measured = Double(withoutSuspicion.failedProbes) / probes
      let bound = expected * M_E / (M_E - 1)
      table.row(
        "\(helpers)", formatted(loss), formatted(expected), formatted(measured), formatted(bound),
        "\(withoutSuspicion.deaths)", "\(withSuspicion.deaths)")

      // Probes fail independently, so the count is binomial. The lower limit is a tenth lower still, because any other
      // packet from the target can stand in for a lost ack.
      let standardError = (expected / probes).squareRoot()
      #expect(measured < expected + 4 * standardError)
      #expect(measured > 0.9 * expected - 4 * standardError)
      #expect(measured < bound)
      // Every failed probe causes a death, unless its target is already listed as dead.
      #expect(withoutSuspicion.deaths > withoutSuspicion.failedProbes / 2)
      // Section 4.2: far fewer with suspicion, less than one in fifty, and here none at all.
      #expect(withSuspicion.deaths * 50 < withoutSuspicion.deaths)
      #expect(withSuspicion.failedProbes > 0)
    }
  }

  private static func falseAlarms(
    hosts: Int, helpers: Int, loss: Double, seconds: Int, usesSuspicion: Bool
  ) throws -> (failedProbes: Int, deaths: Int) {
    var settings = Settings.plainSwim
    settings.helpers = helpers
    if !usesSuspicion {
      settings.suspicionMinimum = .zero
      settings.suspicionMaximum = .zero
      settings.confirmations = 0
      settings.pingsBeforeDeath = 1
      settings.suspectPingInterval = .microseconds(1)
      // Turn off gossip, so that we count only the deaths that a node has detected itself.
      settings.rumourFactor = 0
      settings.pushes = []
    }
    var cluster = Cluster.acquainted(hosts: hosts, settings: settings, conditions: .lan(loss: loss))
    let failedBefore = failedProbes(in: cluster)
    let deathsBefore = cluster.membershipLog.falseAlarms.deaths
    cluster.run(for: .seconds(seconds))
    try cluster.check()
    return (
      failedProbes: failedProbes(in: cluster) - failedBefore,
      deaths: cluster.membershipLog.falseAlarms.deaths - deathsBefore
    )
  }

  private static func failedProbes(in cluster: Cluster) -> Int {
    let counts = cluster.hosts.indices.map { cluster.status(of: $0).counters.failedProbes }
    return Int(counts.reduce(0, +))
  }
}
