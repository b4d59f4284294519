// What an encryption costs: a datagram as two members exchange it, with real cryptography.

import Unum
import UnumCore

/// Encrypts and decrypts datagrams.
enum Encryptions {
  /// Encrypts a ping this many times, and decrypts it on the other side.
  static func exchange(_ count: Int) {
    let keys = ClusterKey(Array(repeating: 1, count: ClusterKey.size)).flatMap { KeyRing([$0]) }
    let sender = DatagramEncryption(keys, cluster: "unum")
    let receiver = DatagramEncryption(keys, cluster: "unum")
    let source = Address(ipv4: 0x0A00_0001, port: 7946)
    let destination = Address(ipv4: 0x0A00_0002, port: 7946)
    let ping = Message(
      sender: Message.Sender(address: source, incarnation: 1), stamp: .initial, digest: 0, nonce: 1,
      body: .ping(target: destination))
    let plain = Wire.encode(ping, cluster: Hash.of("unum"))
    for _ in 0..<count {
      let encrypted = sender.encrypted([(plain, destination)])
      guard encrypted.count == 1, encrypted[0].bytes != plain else { fatalError("the datagram was not encrypted") }
      let result = receiver.decrypted(encrypted[0].bytes, from: source)
      guard case .success(plain) = result else { fatalError("decryption did not restore the datagram") }
    }
  }
}
