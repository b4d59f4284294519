internal import UnumCore

/// What the adversary can see of the hosts.
struct AdversaryView {
  let hosts: [Host]
  let incarnations: IncarnationLedger
  let time: Instant

  func address(of host: Int) -> Address { hosts[host].address }

  func wall(of host: Int) -> UInt64 { hosts[host].clock.now(at: time).wall }

  /// The cluster of a host, as datagrams name it.
  func cluster(of host: Int) -> UInt64 { Hash.of(hosts[host].settings.clusterIdentity) }

  /// Whether a host has this address now.
  func isHost(_ address: Address) -> Bool {
    // By index, because a loop over the hosts copies each of them.
    hosts.indices.contains { Host.address(inSlot: hosts[$0].slot) == address }
  }
}
