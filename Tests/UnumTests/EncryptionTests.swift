// Encrypted datagrams with real cryptography: what they look like, and which are dropped.

import Foundation
import TestHelpers
import Testing

@testable import Unum
@testable import UnumCore

/// Fixtures for the encryption tests.
enum EncryptionFixtures {
  static func key(_ number: UInt8) throws -> ClusterKey {
    try #require(ClusterKey((0..<32).map { $0 &+ number }))
  }

  static func ring(_ numbers: UInt8..., mode: EncryptionMode = .require) throws -> KeyRing<ClusterKey> {
    try #require(KeyRing(try numbers.map { try key($0) }, mode: mode))
  }

  /// A datagram of a member, with nothing in particular in it.
  static func datagram(_ value: Int64 = 5, cluster: String = "unum", paddedSize: Int = 0) -> [UInt8] {
    let sender = Message.Sender(address: Address(ipv4: 0x0A00_0001, port: 7946), incarnation: 9)
    var message = Message(sender: sender, stamp: Stamp(generation: 3, value: value), digest: 0, body: .gossip)
    message.paddedSize = paddedSize
    return Wire.encode(message, cluster: Hash.of(cluster))
  }
}

/// A node with nothing but its encryption.
final class EncryptedNode {
  private var encryption: Encryption<ClusterKey>
  private var now = Instant(microseconds: 0)

  init(_ ring: KeyRing<ClusterKey>, boot: UInt64 = 1, cluster: String = "unum", senders: Int = 100) {
    encryption = Encryption(ring, cluster: Hash.of(cluster), boot: BootID(high: boot, low: 7), senders: senders)
  }

  /// A datagram as it goes out.
  func send(_ plain: [UInt8] = EncryptionFixtures.datagram(), salt: UInt32 = 1) throws -> [UInt8] {
    let encrypted = encryption.encrypt(plain, salt: salt)
    return try #require(encrypted)
  }

  /// What it reads.
  func read(_ bytes: [UInt8], isFromHere: Bool = false) -> Result<[UInt8], DecodeError> {
    do throws(DecodeError) { return .success(try encryption.decrypt(bytes, isFromHere: isFromHere, at: now)) } catch {
      return .failure(error)
    }
  }

  /// Why the node drops a datagram; nil if it accepts it.
  func dropReason(of bytes: [UInt8], isFromHere: Bool = false) -> DropReason? {
    if case .failure(let error) = read(bytes, isFromHere: isFromHere) { error.reason } else { nil }
  }

  func change(_ ring: KeyRing<ClusterKey>) { encryption.use(ring) }

  /// Its node found out that this responds to a request. What comes next comes a second later.
  func prove(_ bytes: [UInt8]) {
    encryption.markFresh(bytes, at: now)
    now = now + .seconds(1)
  }

  /// The key with which the sender of `EncryptionFixtures.datagram` encrypted last.
  var keyOfSender: KeyID? {
    var members = [
      Member(
        name: "a", address: Address(ipv4: 0x0A00_0001, port: 7946), status: .alive, incarnation: 1,
        isSelf: false)
    ]
    encryption.keysInUse.add(to: &members)
    return members[0].encryptionKey
  }
}

@Suite(.ownThreads) struct EncryptionTests {
  /// `Tests/System/security/test_encryption.py`, with another library, decrypts the same bytes.
  @Test func `the format has not changed`() throws {
    let node = EncryptedNode(try EncryptionFixtures.ring(1))
    let encrypted = try node.send(salt: 0x0102_0304)
    #expect(hexadecimal(encrypted) == Self.golden)
    #expect(try EncryptionFixtures.key(1).id.description == "7d2ae988d4ed1157")
  }

  private static let golden =
    "0201f13d9f0db8d079f77d2ae988d4ed115700000000000000010000000000000007000000000000000101020304"
    + "3e7d7e8980a89387d36a0b3d66e0eb7851c848aecb4198df16133282496391687af7bf45a36b08cd781ea9ad763b"
    + "cae9725eecf5b5405191a0b747aa9e54ffb036789a023d56c2e588c33ede927afc20de8ea8ae1e18a6200567e2163d"

  private func hexadecimal(_ bytes: [UInt8]) -> String {
    bytes.map { ($0 < 16 ? "0" : "") + String($0, radix: 16) }.joined()
  }

  /// Headers that respond to incompatible datagrams have no checksum; the longest datagram fills the space that
  /// encryption leaves.
  @Test func `an encrypted datagram is 48 bytes longer, and decrypts to exactly the original`() throws {
    let header = [UInt8](EncryptionFixtures.datagram().prefix(10))
    let response = [UInt8](EncryptionFixtures.datagram().prefix(18))
    let datagrams = [EncryptionFixtures.datagram(), EncryptionFixtures.datagram(paddedSize: Wire.maximumPlainSize)]
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1), boot: 2)
    for plain in datagrams + [header, response] {
      let encrypted = try sender.send(plain)
      #expect(try receiver.read(encrypted).get() == plain)
      #expect(
        encrypted.count - plain.count
          == (plain.count > Wire.incompatibleResponseSize ? Wire.encryptionOverhead : Wire.encryptionOverhead + 4))
      #expect(encrypted.count <= Wire.maximumSize)
      #expect(plain.count < 20 || !encrypted.contains(plain[20..<60]), "some of it is in the clear")
    }
  }

  @Test func `no bit of an encrypted datagram can be changed`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1), boot: 2)
    let encrypted = try sender.send()
    var reasons: Set<DropReason> = []
    for bit in 0..<encrypted.count * 8 {
      var changed = encrypted
      changed[bit / 8] ^= 1 << (bit % 8)
      let reason = try #require(receiver.dropReason(of: changed), "bit \(bit)")
      reasons.insert(reason)
    }
    #expect(reasons == [.forged, .encrypted, .unencrypted])
    #expect(receiver.dropReason(of: encrypted) == nil)
  }

  @Test func `a truncated or extended datagram is dropped`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1), boot: 2)
    let encrypted = try sender.send()
    for length in 0..<encrypted.count {
      #expect(receiver.dropReason(of: Array(encrypted[..<length])) != nil, "\(length) bytes")
    }
    #expect(receiver.dropReason(of: encrypted + [0]) == .forged)
    #expect(receiver.dropReason(of: encrypted + Array(repeating: 0, count: 1200)) == .oversized)
  }

  /// `UNUM_ENCRYPTION_TRIES=10000000 swift test -c release -Xswiftc -enable-testing --filter EncryptionTests`
  /// tries more.
  @Test func `random bytes never pass as an encrypted datagram`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1), boot: 2)
    let encrypted = try sender.send()
    #expect(receiver.dropReason(of: encrypted) == nil)
    var generator = Generator(seed: 1)
    for _ in 0..<(TestVariable.text("UNUM_ENCRYPTION_TRIES").flatMap(Int.init) ?? 100_000) {
      // With the name of the key, which everybody can see, and a member's boot id.
      var bytes = Array(encrypted[..<[10, 18, 34, 46][generator.below(4)]])
      while bytes.count < 20 + generator.below(200) { bytes.append(UInt8(generator.below(256))) }
      guard receiver.dropReason(of: bytes) != nil else {
        Issue.record("taken: \(bytes)")
        return
      }
    }
    // None of them has cost the member its place.
    let next = try sender.send(EncryptionFixtures.datagram(6))
    #expect(receiver.dropReason(of: next) == nil)
  }

  @Test func `the same datagram is never encrypted the same way twice`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let one = EncryptedNode(ring)
    let other = EncryptedNode(ring, boot: 2)
    // A machine that was copied while the process ran has the same counter, but other randomness.
    let copy = EncryptedNode(ring)
    let encrypted = [try one.send(), try one.send(), try other.send(), try copy.send(salt: 2)]
    #expect(Set(encrypted.map { $0.suffix(80) }).count == 4)
  }
}

/// Recorded datagrams: when and where somebody may send them again.
@Suite(.ownThreads) struct EncryptionReplayTests {
  @Test func `a datagram counts once`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let receiver = EncryptedNode(ring, boot: 2)
    let recorded = try (0..<2000).map { try sender.send(EncryptionFixtures.datagram(Int64($0))) }
    #expect(recorded.allSatisfy { receiver.dropReason(of: $0) == nil })
    #expect(recorded.allSatisfy { receiver.dropReason(of: $0) == .replayed })
  }

  /// It does not matter who speaks first. Before the sender has responded, its member's datagrams are those of an
  /// unverified peer.
  @Test func `after a restart of the receiver, old datagrams are dropped once the sender has responded to it`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let recorded = try (0..<50).map { try sender.send(EncryptionFixtures.datagram(Int64($0))) }
    let restarted = EncryptedNode(ring, boot: 3)
    #expect(restarted.dropReason(of: recorded[0]) == nil)
    let response = try sender.send()
    #expect(restarted.dropReason(of: response) == nil)
    restarted.prove(response)
    #expect(recorded.allSatisfy { restarted.dropReason(of: $0) == .replayed })
    #expect(try restarted.dropReason(of: sender.send()) == nil)
  }

  @Test func `after a restart of the sender, its old ones are still known`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let receiver = EncryptedNode(ring, boot: 2)
    let recorded = try sender.send()
    #expect(receiver.dropReason(of: recorded) == nil)
    let restarted = EncryptedNode(ring, boot: 3)
    #expect(try receiver.dropReason(of: restarted.send()) == nil)
    #expect(receiver.dropReason(of: recorded) == .replayed)
  }

  @Test func `our own datagrams come back from this machine only`() throws {
    let node = EncryptedNode(try EncryptionFixtures.ring(1))
    let own = try node.send()
    #expect(node.dropReason(of: own) == .replayed)
    #expect(node.dropReason(of: own, isFromHere: true) == nil)
  }

  /// With the same key, so that a mistyped name is told apart from a wrong key.
  @Test func `a datagram of another cluster can be read, and is no member's`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring, cluster: "other")
    let receiver = EncryptedNode(ring, boot: 2)
    let encrypted = try sender.send(EncryptionFixtures.datagram(cluster: "other"))
    let plain = try receiver.read(encrypted).get()
    #expect(throws: DecodeError(.cluster)) { try Wire.decode(plain, cluster: Hash.of("unum")) }
    // Nobody can give it to the other cluster, as the name takes part in the key.
    var renamed = encrypted
    renamed.replaceSubrange(2..<10, with: EncryptionFixtures.datagram()[2..<10])
    #expect(receiver.dropReason(of: renamed) == .forged)
  }

  @Test func `the table of senders is bounded, and silent ones are evicted`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let receiver = EncryptedNode(ring, boot: 1, senders: 10)
    let faithful = EncryptedNode(ring, boot: 2)
    let first = try faithful.send()
    #expect(receiver.dropReason(of: first) == nil)
    for boot in 3..<100 as Range<UInt64> {
      let passing = EncryptedNode(ring, boot: boot)
      #expect(try receiver.dropReason(of: passing.send()) == nil)
      #expect(try receiver.dropReason(of: faithful.send()) == nil)
      #expect(receiver.dropReason(of: first) == .replayed)
    }
  }
}

/// How keys and modes change without a lost datagram.
@Suite(.ownThreads) struct RotationTests {
  /// Whether each of two nodes reads the other, with these keys.
  private func isUnderstood(_ one: KeyRing<ClusterKey>, _ other: KeyRing<ClusterKey>) throws -> Bool {
    let nodes = [EncryptedNode(one), EncryptedNode(other, boot: 2)]
    let sent = [
      try nodes[0].send(), try nodes[1].send(),
    ]
    return nodes[1].dropReason(of: sent[0]) == nil && nodes[0].dropReason(of: sent[1]) == nil
  }

  @Test func `each step of a rotation understands the next, and not the one after that`() throws {
    let steps = [
      try EncryptionFixtures.ring(1, mode: .accept), try EncryptionFixtures.ring(1, mode: .prefer),
      try EncryptionFixtures.ring(1),
      try EncryptionFixtures.ring(1, 2), try EncryptionFixtures.ring(2, 1), try EncryptionFixtures.ring(2),
    ]
    for (step, next) in zip(steps, steps.dropFirst()) { #expect(try isUnderstood(step, next)) }
    #expect(try !isUnderstood(steps[0], steps[2]))
    #expect(try !isUnderstood(steps[2], steps[5]))
  }

  @Test func `a process goes on counting with its next key`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1, 2), boot: 2)
    let before = try sender.send()
    let late = try sender.send()
    #expect(receiver.dropReason(of: before) == nil)
    sender.change(try EncryptionFixtures.ring(2, 1))
    #expect(try receiver.dropReason(of: sender.send()) == nil)
    #expect(receiver.dropReason(of: late) == nil)
    #expect([before, late].allSatisfy { receiver.dropReason(of: $0) == .replayed })
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id, "the late one came last")
  }

  @Test func `a sender that goes back to plain datagrams has no key`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1, mode: .prefer))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1, mode: .prefer), boot: 2)
    #expect(try receiver.dropReason(of: sender.send()) == nil)
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id)
    let plain = EncryptionFixtures.datagram()
    #expect(receiver.dropReason(of: plain) == nil)
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id, "somebody else may have sent it")
    receiver.prove(plain)
    #expect(receiver.keyOfSender == nil)
  }

  @Test func `plain datagrams are taken until encryption is required`() throws {
    for mode in EncryptionMode.allCases {
      let node = EncryptedNode(try EncryptionFixtures.ring(1, mode: mode))
      #expect(node.dropReason(of: EncryptionFixtures.datagram()) == (mode == .require ? .unencrypted : nil))
      #expect(EncryptedDatagram.isEncrypted(try node.send()) == (mode != .accept))
    }
  }
}
