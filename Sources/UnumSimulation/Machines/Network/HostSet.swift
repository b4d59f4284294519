/// A set of host numbers, with a look-up that needs no hashing.
package struct HostSet: Equatable, Sendable {
  private var isMember: [Bool]

  package init(_ hosts: [Int]) {
    let highestHost = hosts.max() ?? -1
    isMember = Array(repeating: false, count: highestHost + 1)
    for host in hosts { isMember[host] = true }
  }

  package func includes(_ host: Int) -> Bool { host < isMember.count && isMember[host] }

  /// The hosts' numbers, in ascending order.
  var hosts: [Int] { isMember.indices.filter { isMember[$0] } }
}
