import NIOConcurrencyHelpers
import NIOCore
package import UnumCore

/// Encrypts and decrypts one node's datagrams; without keys it passes them through unchanged. It has a lock, because
/// the loop uses it for datagrams, and other threads for status requests.
package final class DatagramEncryption: Sendable {
  private let encryption: NIOLockedValueBox<Encryption<ClusterKey>?>
  private let localHosts: NIOLockedValueBox<Set<Address>>

  package init(_ keys: KeyRing<ClusterKey>?, cluster: String) {
    var system = SystemRandomNumberGenerator()
    let boot = BootID(high: system.next(), low: system.next())
    localHosts = NIOLockedValueBox(keys == nil ? [] : DatagramEncryption.findLocalHosts())
    encryption = NIOLockedValueBox(keys.map { Encryption($0, cluster: Hash.of(cluster), boot: boot) })
  }

  /// Switches to these keys. A node that started without keys cannot get any.
  func change(_ keys: KeyRing<ClusterKey>) { encryption.withLockedValue { $0?.use(keys) } }

  package func encrypted(_ datagrams: [(bytes: [UInt8], to: Address)]) -> [(bytes: [UInt8], to: Address)] {
    encryption.withLockedValue { encryption in
      guard encryption != nil else { return datagrams }
      var system = SystemRandomNumberGenerator()
      // A nonce consists of a counter and this salt. The salt protects against a cloned virtual machine, which repeats
      // our counters. One salt per batch is enough: a clone made during the batch would reuse its nonces only to
      // encrypt the same bytes, which is harmless.
      let salt: UInt32 = system.next()
      return datagrams.compactMap { bytes, target in
        guard let ciphertext = encryption?.encrypt(bytes, salt: salt) else { return nil }
        return (ciphertext, target)
      }
    }
  }

  package func decrypted(_ bytes: [UInt8], from source: Address) -> Result<[UInt8], DecodeError> {
    encryption.withLockedValue { encryption in
      guard encryption != nil else { return .success(bytes) }
      do throws(DecodeError) {
        let plaintext = try encryption?.decrypt(bytes, isFromHere: isLocal(source), at: .sinceBoot)
        return .success(plaintext ?? bytes)
      } catch {
        return .failure(error)
      }
    }
  }

  /// Reloads the machine's addresses, because a lost one may belong to another machine by now.
  func addressesChanged() {
    let hosts = DatagramEncryption.findLocalHosts()
    localHosts.withLockedValue { $0 = hosts }
  }

  private func isLocal(_ source: Address) -> Bool {
    source.isLoopback || localHosts.withLockedValue { $0.contains(source.with(port: 0)) }
  }

  /// Marks a handled datagram as fresh: it responds to one of the node's requests, so it is not a replay.
  func confirmFresh(_ bytes: [UInt8]) { encryption.withLockedValue { $0?.markFresh(bytes, at: .sinceBoot) } }

  /// Adds the key that encrypted each member's last datagram, and the key that this node encrypts with.
  func addKeys(to members: inout [Member]) {
    let keysInUse = encryption.withLockedValue { $0?.keysInUse }
    keysInUse?.add(to: &members)
  }

  /// This machine's addresses that cannot be spoofed from the network, without ports. A datagram that we encrypted
  /// ourselves is accepted only from these addresses. From any other, it counts as a replay.
  ///
  /// The kernel drops outside packets that claim a loopback or local IPv4 source, but not those that claim a local IPv6
  /// source. So IPv6 addresses are left out.
  ///
  /// This has a small cost if a node's only seed is the node itself, at an IPv6 address or through a gateway. That node
  /// drops its own join as a replay, and so waits 3 s to become ready.
  private static func findLocalHosts() -> Set<Address> {
    let devices = (try? System.enumerateDevices()) ?? []
    let hosts = devices.compactMap(\.address).compactMap { Address($0)?.with(port: 0) }
    return Set(hosts.filter { $0.isIPv4 || $0.isLoopback })
  }
}
