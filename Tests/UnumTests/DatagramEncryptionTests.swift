// Encryption as a running node uses it: with the system's randomness, and keys that change.

import Testing

@testable import Unum
@testable import UnumCore

struct DatagramEncryptionTests {
  private let address = Address(ipv4: 0x0A00_0001, port: 7946)

  private func send(_ count: Int, by encryption: DatagramEncryption) -> [[UInt8]] {
    encryption.encrypted(Array(repeating: (EncryptionFixtures.datagram(), address), count: count)).map(\.bytes)
  }

  @Test func `no nonce repeats, and salts change from batch to batch`() throws {
    let encryption = DatagramEncryption(try EncryptionFixtures.ring(1), cluster: "unum")
    let sent = (0..<4).flatMap { _ in send(3, by: encryption) }
    #expect(Set(sent.map { EncryptedDatagram.counter(in: $0) }).count == 12)
    // Two of them may be equal by chance.
    #expect(Set(sent.map { $0[EncryptedDatagram.saltOffset..<EncryptedDatagram.bodyOffset] }).count >= 3)
  }

  @Test func `a key that was removed decrypts nothing, not even from a sender that we know`() throws {
    let sent = send(2, by: DatagramEncryption(try EncryptionFixtures.ring(1), cluster: "unum"))
    let receiver = DatagramEncryption(try EncryptionFixtures.ring(2, 1), cluster: "unum")
    #expect(receiver.decrypted(sent[0], from: address) == .success(EncryptionFixtures.datagram()))
    receiver.change(try EncryptionFixtures.ring(2))
    #expect(receiver.decrypted(sent[1], from: address) == .failure(DecodeError(.encrypted)))
  }
}
