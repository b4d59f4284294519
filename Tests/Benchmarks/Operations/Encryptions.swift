// What an encryption costs: a datagram as two members exchange it, with real cryptography.

import Unum
import UnumCore

/// Encrypts and opens datagrams.
enum Encryptions {
  /// Encrypts a ping this many times, and opens it on the other side.
  static func exchange(_ count: Int) {
    let keys = ClusterKey(Array(repeating: 1, count: ClusterKey.size)).flatMap { KeyRing([$0]) }
    let (sender, receiver) = (DatagramEncryption(keys, cluster: "unum"), DatagramEncryption(keys, cluster: "unum"))
    let (own, other) = (Address(ipv4: 0x0A00_0001, port: 7946), Address(ipv4: 0x0A00_0002, port: 7946))
    let ping = Message(
      sender: Message.Sender(address: own, incarnation: 1), stamp: .initial, digest: 0, nonce: 1,
      body: .ping(target: other))
    let plain = Wire.encode(ping, cluster: Hash.of("unum"))
    for _ in 0..<count {
      let encrypted = sender.encrypted([(plain, other)])
      guard encrypted.count == 1, encrypted[0].bytes != plain,
        case .success(plain) = receiver.decrypted(encrypted[0].bytes, from: own)
      else { fatalError("a datagram does not come back") }
    }
  }
}
