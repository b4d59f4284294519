// What `Encryption` remembers, with a toy in place of the cipher. The agent's tests have the real one.
//
// Each process has its own `boot` ID. A datagram is *fresh* if it responds to a request of the receiver, which proves
// that it is no replay. `keysInUse.others` has the key of each remembered sender. `start` is time zero.

import Testing

@testable import UnumCore

struct EncryptionMemoryTests {
  private struct ToyKey: EncryptionKey {
    let id: KeyID

    func processKey(cluster: UInt64, boot: BootID) -> any ProcessKey {
      // Any tag will do that differs between keys and between processes.
      let number = Hash.mix(id.number ^ Hash.mix(boot.high))
      return ToyCipher(tag: number.bigEndianBytes + number.bigEndianBytes)
    }
  }

  /// Leaves the body readable, and appends a fixed tag of 16 bytes.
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

  /// An ID whose bytes all differ, like those of a real key.
  private static func id(_ number: UInt64) -> KeyID { KeyID(0x1234_5678_9ABC_DEF0 ^ number) }

  /// The first key encrypts, and all keys decrypt.
  private static func ring(keys: [UInt64]) throws -> KeyRing<ToyKey> {
    try #require(KeyRing(keys.map { ToyKey(id: id($0)) }))
  }

  private static let maximumSenders = 4

  private static func makeEncryption(boot: UInt64, keys: [UInt64] = [1]) throws -> Encryption<ToyKey> {
    Encryption(
      try ring(keys: keys), cluster: NodeFixture.cluster, boot: BootID(high: boot, low: 0), senders: maximumSenders)
  }

  private static func datagram(of encryption: inout Encryption<ToyKey>, as peer: Peer = Peer(1)) throws -> [UInt8] {
    let plain = Wire.encode(peer.message(.gossip), cluster: NodeFixture.cluster)
    let encrypted = encryption.encrypt(plain, salt: 0)
    return try #require(encrypted)
  }

  /// Decrypts a datagram. Returns why it was refused, or nil if it was accepted.
  private static func refusal(
    of bytes: [UInt8], by encryption: inout Encryption<ToyKey>, isFromHere: Bool = false, at time: Instant = start
  ) -> DropReason? {
    do throws(DecodeError) {
      _ = try encryption.decrypt(bytes, isFromHere: isFromHere, at: time)
      return nil
    } catch { return error.reason }
  }

  @Test func `a node reads its own datagrams only if they never left its machine`() throws {
    var node = try Self.makeEncryption(boot: 1)
    let own = try Self.datagram(of: &node)

    let remoteRefusal = Self.refusal(of: own, by: &node)
    let localRefusal = Self.refusal(of: own, by: &node, isFromHere: true)

    #expect(remoteRefusal == .replayed)
    #expect(localRefusal == nil)
  }

  @Test func `a node encrypts with its new key from the change on`() throws {
    var sender = try Self.makeEncryption(boot: 1, keys: [1, 2])
    var receiver = try Self.makeEncryption(boot: 2, keys: [1, 2])

    sender.use(try Self.ring(keys: [2, 1]))
    let datagram = try Self.datagram(of: &sender)
    let refusal = Self.refusal(of: datagram, by: &receiver)

    #expect(refusal == nil)
    #expect(receiver.keysInUse.others.map(\.id) == [Self.id(2)])
  }

  @Test(
    arguments: [
      (isResponse: false, expected: nil),
      (isResponse: true, expected: .replayed),
    ] as [(Bool, DropReason?)])
  func `once a process has responded, its earlier datagrams are refused`(isResponse: Bool, expected: DropReason?) throws
  {
    var sender = try Self.makeEncryption(boot: 1)
    var receiver = try Self.makeEncryption(boot: 2)
    let earlier = try Self.datagram(of: &sender)
    let later = try Self.datagram(of: &sender)

    let refusalOfLater = Self.refusal(of: later, by: &receiver)
    if isResponse { receiver.markFresh(later, at: start) }
    let refusalOfEarlier = Self.refusal(of: earlier, by: &receiver, at: start + .seconds(1))

    #expect(refusalOfLater == nil)
    #expect(refusalOfEarlier == expected)
  }

  @Test func `only a response to a request proves that a datagram is fresh`() throws {
    var fixture = NodeFixture.settled(peers: 1)
    fixture.responding = []
    let pings = fixture.advance(by: .seconds(1)).sent(.ping, to: Peer(1).address)
    let ping = try #require(pings.last)

    var effects = fixture.receive(from: Peer(1))
    #expect(!effects.contains(.confirmFresh))

    effects = fixture.receive(.ack, from: Peer(1), nonce: ping.message.nonce)
    #expect(effects.contains(.confirmFresh))
  }

  @Test func `a node remembers no more senders than it has room for`() throws {
    var receiver = try Self.makeEncryption(boot: 100)
    for boot: UInt64 in 1...20 {
      var sender = try Self.makeEncryption(boot: boot)
      let datagram = try Self.datagram(of: &sender)
      let refusal = Self.refusal(of: datagram, by: &receiver)
      #expect(refusal == nil)
      #expect((1...Self.maximumSenders).contains(receiver.keysInUse.others.count))
    }
  }

  @Test func `the key of a process that has moved is listed at its new address`() throws {
    var sender = try Self.makeEncryption(boot: 1)
    var receiver = try Self.makeEncryption(boot: 2)

    for peer in [Peer(1), Peer(2)] {
      let datagram = try Self.datagram(of: &sender, as: peer)
      _ = try receiver.decrypt(datagram, isFromHere: false, at: start)
    }

    #expect(receiver.keysInUse.others.map(\.address) == [Peer(2).address])
  }
}
