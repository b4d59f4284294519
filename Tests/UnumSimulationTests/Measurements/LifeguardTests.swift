// Lifeguard's experiment (Dadgar, Phillips, Currey 2017, section V): some of 128 members are slow to handle what
// arrives, and accuse healthy members, because they read their acks too late. How often do they accuse healthy
// members, and declare them dead, with Lifeguard and without it?
//
// Unum has further rules that protect active members: no node accepts a death that it did not find itself, and any
// response from a suspect, however late, is evidence of life. These rules cannot be switched off, and leave few deaths
// to compare, so the test compares accusations. It does so for three settings: plain SWIM; SWIM with Lifeguard's local
// health (section IV.A) and confirmed suspicions (section IV.B); and Unum's defaults.
//
// The paper reports over 50 times fewer deaths, and our gain is smaller. Our slow members lag by up to four seconds for
// each datagram and timer, while local health stretches a probe to only three seconds.

import Foundation
import Testing
import UnumCore
import UnumSimulation

@Suite(.long, .simulationThreads) struct LifeguardTests {
  private static let hosts = 128

  private struct Alarms {
    /// Failed probes of healthy members, and how often a node then suspected them and declared them dead.
    var accusations = 0
    var suspicions = 0
    var deaths = 0
  }

  /// Counts the false alarms about healthy members while every eighth member is slow.
  private static func alarms(with settings: Settings) throws -> Alarms {
    let seconds = isFullRun ? 30 : 14
    var alarms = Alarms()
    for seed in randomSeeds(quick: 1, full: 3) {
      var cluster = Cluster.acquainted(hosts: hosts, settings: settings, seed: seed)
      let isSlow = { (host: Int) in host % 8 == 0 }
      for host in 0..<hosts where isSlow(host) { cluster.perform(.slow(host, .seconds(4))) }
      let before = cluster.membershipLog.changes.count
      cluster.run(for: .seconds(seconds))
      try cluster.check()
      for change in cluster.membershipLog.changes[before...] {
        guard let member = Host.slot(of: change.address), !isSlow(member) else { continue }
        if change.to == .dead { alarms.deaths += 1 }
        if change.to == .suspect { alarms.suspicions += 1 }
        if change.reason == .probeFailed { alarms.accusations += 1 }
      }
    }
    return alarms
  }

  /// The paper's baseline: a fixed time to refute, no local health, and no extra pings before a death.
  private static var swimSettings: Settings {
    var settings = Settings.plainSwim
    // A slow node must not conclude that its process was paused.
    settings.stallThreshold = .seconds(3600)
    settings.confirmations = 0
    settings.suspicionMaximum = settings.suspicionMinimum
    settings.suspectPingInterval = settings.suspicionMinimum
    settings.suspectPingers = 0
    settings.pingsBeforeDeath = 1
    return settings
  }

  private static var lifeguardSettings: Settings {
    var settings = swimSettings
    settings.maximumLocalHealth = 8
    settings.confirmations = 3
    // The paper's β of 6.
    settings.suspicionMaximum = settings.suspicionMinimum * 6
    return settings
  }

  private static var defaultSettings: Settings {
    var settings = Settings.withoutReports
    settings.stallThreshold = swimSettings.stallThreshold
    return settings
  }

  @Test func `slow members accuse fewer healthy ones with Lifeguard, and declare none dead with the defaults`() throws {
    let swim = try Self.alarms(with: Self.swimSettings)
    let lifeguard = try Self.alarms(with: Self.lifeguardSettings)
    let defaults = try Self.alarms(with: Self.defaultSettings)

    let table = Table()
    table.row("\(Self.hosts) members", "accused", "suspected", "called dead")
    for (name, alarms) in [("SWIM", swim), ("Lifeguard", lifeguard), ("defaults", defaults)] {
      table.row(name, "\(alarms.accusations)", "\(alarms.suspicions)", "\(alarms.deaths)")
    }
    let improvement = Double(swim.accusations) / Double(max(1, lifeguard.accusations))
    table.row("factor", formatted(improvement))

    // Accusations are independent, so the variance of a count is the count, and that of a difference is the sum. The
    // bound is two standard deviations, which chance exceeds once in forty seeds.
    let deviation = Double(swim.accusations + lifeguard.accusations).squareRoot()
    #expect(Double(swim.accusations - lifeguard.accusations) > 2 * deviation)
    #expect(lifeguard.deaths <= swim.deaths)
    #expect(defaults.deaths == 0)
  }
}
