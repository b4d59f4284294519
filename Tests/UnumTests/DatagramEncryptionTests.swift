// Encryption as a running node uses it: with the system's randomness, and keys that change.
//
// A nonce consists of a counter and a random salt. `ring(2, 1)` has the test keys number 2 and 1, and encrypts with the
// first of them.

import Testing

@testable import Unum
@testable import UnumCore

struct DatagramEncryptionTests {
  private let address = Address(ipv4: 0x0A00_0001, port: 7946)

  private func encryptBatch(of count: Int, with encryption: DatagramEncryption) -> [[UInt8]] {
    let datagram = (EncryptionFixtures.datagram(), address)
    return encryption.encrypted(Array(repeating: datagram, count: count)).map(\.bytes)
  }

  @Test func `no nonce repeats, and salts change from batch to batch`() throws {
    let encryption = DatagramEncryption(try EncryptionFixtures.ring(1), cluster: "unum")

    let batchCount = 4
    let batchSize = 3
    let sent = (0..<batchCount).flatMap { _ in encryptBatch(of: batchSize, with: encryption) }

    let counters = Set(sent.map { EncryptedDatagram.counter(in: $0) })
    let salts = Set(sent.map { $0[EncryptedDatagram.saltOffset..<EncryptedDatagram.bodyOffset] })
    #expect(counters.count == batchCount * batchSize)
    // Two of the four salts may be equal by chance.
    #expect(salts.count >= 3)
  }

  @Test func `a key that was removed decrypts nothing, not even from a sender that we know`() throws {
    let sender = DatagramEncryption(try EncryptionFixtures.ring(1), cluster: "unum")
    let sent = encryptBatch(of: 2, with: sender)
    let receiver = DatagramEncryption(try EncryptionFixtures.ring(2, 1), cluster: "unum")

    #expect(receiver.decrypted(sent[0], from: address) == .success(EncryptionFixtures.datagram()))

    receiver.change(try EncryptionFixtures.ring(2))
    // The reason `.encrypted` means that the receiver lacks the datagram's key.
    #expect(receiver.decrypted(sent[1], from: address) == .failure(DecodeError(.encrypted)))
  }
}
