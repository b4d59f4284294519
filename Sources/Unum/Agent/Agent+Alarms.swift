// Keeps the node's one list of alarms, which feeds the log, the metrics, the members and every view.

import NIOCore
import UnumCore

/// Tells whether a fault that the node itself cannot see is present. The node's loop calls it, so it must not block.
package typealias AlarmSource = @Sendable () -> Alarm?

extension Agent {
  /// The least time between two looks for faults. They ride on the protocol's timer, so an idle node wakes no more often.
  private static let alarmInterval: TimeAmount = .milliseconds(300)

  func checkAlarmsIfDue() {
    if alarmCheck.value.due <= loop.now { checkAlarms() }
  }

  /// Looks for faults, and passes on what has changed. Runs on the loop.
  func checkAlarms() {
    alarmCheck.value.due = loop.now + Agent.alarmInterval
    guard let health = read({ $0.node?.health }), health.readiness != .leaving else { return }
    let formatter = AlarmFormatter(
      configuration: configuration.given, advertised: advertised, seeds: configuration.seeds,
      unresolved: workers?.resolver.unresolved ?? [:])
    // A node that is a majority by itself needs no seed, and so has no alarm. But the seed may be mistyped.
    if health.areSeedsSilent, health.readiness == .ready(.first), !alarmCheck.value.hasNamedSeeds {
      alarmCheck.value.hasNamedSeeds = true
      let text = "This node is a majority by itself, but \(formatter.silentSeeds)"
      log.write(LogLine(.configuration, text, about: [.seeds]).event("seeds_silent"))
    }
    let faults =
      formatter.faults(in: health, keys: keys)
      + ([disk?.takeFault(at: .sinceBoot), sendingFault] + alarmSources().map { $0() }).compactMap(\.self)
    for line in alarmCheck.value.list.update(faults, at: .sinceBoot) { log.write(line) }
    let raised = faults.isEmpty ? [] : alarmCheck.value.list.raised
    guard raised != published.alarms else { return }
    published.change(.status) { $0.alarms = raised }
    handle(.alarmsChanged(AlarmSet(kinds: raised.compactMap(\.kind))))
  }

  /// The fault that this machine has refused to send a datagram in the last four seconds. A node contacts missing seeds
  /// every second, so a lasting problem always shows, and a single refusal ends before it is an alarm.
  var sendingFault: Alarm? {
    let refusals = datagrams.refusals(within: .seconds(4))
    let refusal = refusals.first { refusal in read { $0.node?.needsToReach(refusal.target) } == true }
    return refusal.map { Alarm(.sendRefused, "this machine refuses to send datagrams to \($0.target) (\($0.error))") }
  }
}
