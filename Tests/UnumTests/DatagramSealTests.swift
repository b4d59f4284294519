// The seal as a running node uses it: with the system's randomness, and keys that change.

import Testing

@testable import Unum
@testable import UnumCore

@Suite struct DatagramSealTests {
  private let address = Address(ipv4: 0x0A00_0001, port: 7946)

  private func send(_ count: Int, by seal: DatagramSeal) -> [[UInt8]] {
    seal.sealed(Array(repeating: (Sealing.datagram(), address), count: count)).map(\.bytes)
  }

  @Test func `no nonce repeats, and salts change from batch to batch`() throws {
    let seal = DatagramSeal(try Sealing.ring(1), cluster: "unum")
    let sent = (0..<4).flatMap { _ in send(3, by: seal) }
    #expect(Set(sent.map { SealedDatagram.counter(in: $0) }).count == 12)
    // Two of them may be equal by chance.
    #expect(Set(sent.map { $0[SealedDatagram.saltOffset..<SealedDatagram.bodyOffset] }).count >= 3)
  }

  @Test func `a key that was removed opens nothing, not even from a sender that we know`() throws {
    let sent = send(2, by: DatagramSeal(try Sealing.ring(1), cluster: "unum"))
    let receiver = DatagramSeal(try Sealing.ring(2, 1), cluster: "unum")
    #expect(receiver.opened(sent[0], from: address) == .success(Sealing.datagram()))
    receiver.change(try Sealing.ring(2))
    #expect(receiver.opened(sent[1], from: address) == .failure(DecodeError(.sealed)))
  }
}
