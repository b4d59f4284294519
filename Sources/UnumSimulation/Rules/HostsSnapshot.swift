internal import UnumCore

/// The hosts at one moment, as rules may see them.
struct HostsSnapshot {
  let hosts: [Host]
  let mappings: PortMappings
  let time: Instant

  /// Whether nothing is wrong with a host itself.
  func isHealthy(_ host: Int) -> Bool {
    guard hosts[host].activity == .running, !hosts[host].isLeaving else { return false }
    let runsAtFullSpeed = hosts[host].lateness == .zero && hosts[host].sharedProcessor == nil
    let advertisesOwnAddress = hosts[host].borrowedAddress == nil && !hosts[host].advertisesOldAddress
    return runsAtFullSpeed && advertisesOwnAddress && !mappings.isMapped(host)
  }

  /// Whether the processes of two hosts may have refused each other, if both are written.
  func mayRefuse(_ host: Int, _ other: Int) -> Bool {
    if hosts[host].hasHeldMark || hosts[other].hasHeldMark { return true }
    return hosts[host].provenance.hasOtherIdentity(than: hosts[other].provenance)
  }
}
