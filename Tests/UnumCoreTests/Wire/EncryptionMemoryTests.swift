// What `Encryption` remembers, with a toy in place of the cipher. The agent's tests have the real one.

import Testing

@testable import UnumCore

struct EncryptionMemoryTests {
  private struct ToyKey: EncryptionKey {
    let id: KeyID

    func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey {
      let number = Hash.mix(id.number ^ Hash.mix(boot.high))
      return ToyCipher(tag: (0..<EncryptedDatagram.tagSize).map { UInt8(truncatingIfNeeded: number >> (4 * $0)) })
    }
  }

  private struct ToyCipher: ProcessKey {
    let tag: [UInt8]

    func encrypt(_ body: ArraySlice<UInt8>, into datagram: inout [UInt8]) -> Bool {
      datagram += body + tag
      return true
    }

    func decrypt(_ datagram: [UInt8], into plain: inout [UInt8]) -> Bool {
      plain += datagram[EncryptedDatagram.bodyOffset...].dropLast(tag.count)
      return datagram.suffix(tag.count).elementsEqual(tag)
    }
  }

  /// With other bits in each byte, as real ones have.
  private static func id(_ number: UInt64) -> KeyID { KeyID(0x1234_5678_9ABC_DEF0 ^ number) }

  private static func ring(_ numbers: UInt64...) throws -> KeyRing<ToyKey> {
    try #require(KeyRing(numbers.map { ToyKey(id: id($0)) }))
  }

  private static func makeEncryption(_ boot: UInt64, _ ring: KeyRing<ToyKey>) -> Encryption<ToyKey> {
    Encryption(ring, cluster: NodeFixture.cluster, boot: BootID(high: boot, low: 0), senders: 4)
  }

  private static func datagram(of encryption: inout Encryption<ToyKey>) throws -> [UInt8] {
    let encrypted = encryption.encrypt(Wire.encode(Peer(1).message(.gossip), cluster: NodeFixture.cluster), salt: 0)
    return try #require(encrypted)
  }

  private static func refusal(
    of bytes: [UInt8], by encryption: inout Encryption<ToyKey>, isFromHere: Bool = false, after seconds: Int64 = 0
  ) -> DropReason? {
    do throws(DecodeError) {
      _ = try encryption.decrypt(bytes, isFromHere: isFromHere, at: Instant(microseconds: seconds * 1_000_000))
      return nil
    } catch { return error.reason }
  }

  @Test func `a node reads its own datagrams only if they never left its machine`() throws {
    var node = Self.makeEncryption(1, try Self.ring(1))
    let own = try Self.datagram(of: &node)
    let (away, here) = (Self.refusal(of: own, by: &node), Self.refusal(of: own, by: &node, isFromHere: true))
    #expect(away == .replayed)
    #expect(here == nil)
  }

  @Test func `a node encrypts with its new key from the change on`() throws {
    var sender = Self.makeEncryption(1, try Self.ring(1, 2))
    var receiver = Self.makeEncryption(2, try Self.ring(1, 2))
    sender.use(try Self.ring(2, 1))
    let refusal = Self.refusal(of: try Self.datagram(of: &sender), by: &receiver)
    #expect(refusal == nil)
    #expect(receiver.keysInUse.others.map(\.id) == [Self.id(2)])
  }

  @Test func `once a process has responded, what it sent before is refused`() throws {
    for hasAcknowledged in [false, true] {
      var (sender, receiver) = (Self.makeEncryption(1, try Self.ring(1)), Self.makeEncryption(2, try Self.ring(1)))
      let (first, second) = (try Self.datagram(of: &sender), try Self.datagram(of: &sender))
      #expect(Self.refusal(of: second, by: &receiver) == nil)
      if hasAcknowledged { receiver.markFresh(second, at: Instant(microseconds: 0)) }
      #expect(Self.refusal(of: first, by: &receiver, after: 1) == (hasAcknowledged ? .replayed : nil))
    }
  }

  @Test func `only a response to a request proves its sender`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    let ping = try #require(fixture.advance(by: .seconds(1)).sent(.ping, to: Peer(1).address).last)
    #expect(!fixture.receive(from: Peer(1)).contains(.confirmFresh))
    #expect(fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce).contains(.confirmFresh))
  }

  @Test func `a node remembers no more senders than it has room for`() throws {
    var receiver = Self.makeEncryption(100, try Self.ring(1))
    for boot in 1...20 as ClosedRange<UInt64> {
      var sender = Self.makeEncryption(boot, try Self.ring(1))
      let refusal = Self.refusal(of: try Self.datagram(of: &sender), by: &receiver)
      #expect(refusal == nil)
      #expect((1...4).contains(receiver.keysInUse.others.count))
    }
  }
}
