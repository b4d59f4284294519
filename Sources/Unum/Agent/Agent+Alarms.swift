// Keeps the node's one list of alarms, which feeds the log, the metrics, the members and every view.

import NIOCore
import UnumCore

/// Checks for a fault outside the node, and returns nil if there is none. The node's loop calls this function, so it
/// must not block. It gets the node's escaped name, for the alarm's detail.
package typealias AlarmSource = @Sendable (_ nodeName: String) -> Alarm?

extension Agent {
  /// What the agent remembers between two checks for faults.
  struct AlarmCheck {
    var list = AlarmList()
    /// The earliest time of the next periodic check.
    var deadline = NIODeadline.distantPast
    var hasLoggedSilentSeeds = false
  }

  /// The minimum time between two checks. They run when the protocol's timer fires, so they never wake an idle node.
  private static let alarmInterval: TimeAmount = .milliseconds(300)

  func checkAlarmsIfDue() {
    if alarmCheck.value.deadline <= loop.now { checkAlarms() }
  }

  /// Looks for faults, and logs and publishes the alarms that have changed. Runs on the loop.
  func checkAlarms() {
    alarmCheck.value.deadline = loop.now + Agent.alarmInterval
    guard let health = read({ $0.node?.health }), !health.state.isLeaving else { return }
    let name = configuration.escapedName
    let formatter = AlarmFormatter(
      name: name, configuration: configuration.given, advertised: advertised, bound: configuration.bind,
      seeds: configuration.seeds, unresolved: workers?.resolver.unresolved ?? [:],
      seedsInOtherFamily: workers?.resolver.seedsInOtherFamily ?? [], diskError: disk?.failure, refusal: recentRefusal)
    // A node that is a majority by itself needs no seed, so silent seeds raise no alarm. We still warn once, because a
    // seed may be mistyped.
    let isMajorityByItself = health.state.unreadyReason == nil && health.state.connectivity == .first
    if health.areSeedsSilent, isMajorityByItself, !alarmCheck.value.hasLoggedSilentSeeds {
      alarmCheck.value.hasLoggedSilentSeeds = true
      let text = "This node is a majority by itself, but \(formatter.silentSeeds(in: health))"
      log.write(LogLine(.configuration, text, about: [.seeds]).event("seeds_silent"))
    }
    var faults = formatter.faults(in: health, keys: keys)
    let diskFault = disk?.takeFault(of: name, isHangReported: health.state.diskFailure != nil)
    if let diskFault { faults.append(diskFault) }
    faults += alarmSources().compactMap { source in source(name) }
    for line in alarmCheck.value.list.update(faults, at: .sinceBoot) { log.write(line) }
    // A healthy node skips building the list.
    let raised = faults.isEmpty ? [] : alarmCheck.value.list.raised
    guard raised != published.alarms else { return }
    published.change(.status) { $0.alarms = raised }
    handle(.alarmsChanged(AlarmSet(kinds: raised.compactMap(\.kind))))
  }

  /// A needed datagram that this machine has refused to send in the last four seconds. A node contacts missing seeds
  /// every second, so a lasting problem always has a refusal within that window. A single refusal leaves the window
  /// before the fault has lasted long enough to raise an alarm.
  var recentRefusal: UDPTransport.Refusal? {
    datagrams.refusals(within: .seconds(4)).first { refusal in
      read { $0.node?.needsToReach(refusal.target) == true }
    }
  }
}
