internal import UnumCore

/// The hosts at one moment, as rules may see them.
struct HostsSnapshot {
  let hosts: [Host]
  let mappings: PortMappings
  let time: Instant

  /// Whether nothing is wrong with a host itself.
  func isHealthy(_ host: Int) -> Bool {
    guard hosts[host].activity == .running, !hosts[host].isLeaving else { return false }
    let runsAtFullSpeed = hosts[host].lateness == .zero && hosts[host].processor == nil
    let advertisesOwnAddress = hosts[host].advertised == nil && !hosts[host].isRenumbered
    return runsAtFullSpeed && advertisesOwnAddress && !mappings.isMapped(host)
  }
}
