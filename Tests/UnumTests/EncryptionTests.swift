// Encrypted datagrams with real cryptography: what they look like, and which are dropped.
//
// A boot id identifies one run of a process, so each node and each restart needs its own `boot`. The drop reason
// `.encrypted` means an unknown key, and `.forged` a failed authentication.

import Foundation
import TestHelpers
import Testing

@testable import Unum
@testable import UnumCore

/// Fixtures for the encryption tests.
enum EncryptionFixtures {
  /// A fixed key, which differs for each number.
  static func key(_ number: UInt8) throws -> ClusterKey {
    try #require(ClusterKey((0..<32).map { $0 &+ number }))
  }

  /// A ring of the keys with these numbers. The first one encrypts.
  static func ring(_ numbers: UInt8..., mode: EncryptionMode = .require) throws -> KeyRing<ClusterKey> {
    let keys = try numbers.map(key)
    return try #require(KeyRing(keys, mode: mode))
  }

  /// A plain gossip datagram.
  static func datagram(value: Int64 = 5, cluster: String = "unum", paddedSize: Int = 0) -> [UInt8] {
    let sender = Message.Sender(address: Address(ipv4: 0x0A00_0001, port: 7946), incarnation: 9)
    var message = Message(sender: sender, stamp: Stamp(generation: 3, value: value), digest: 0, body: .gossip)
    message.paddedSize = paddedSize
    return Wire.encode(message, cluster: Hash.of(cluster))
  }
}

extension [UInt8] {
  init(hexadecimal text: Substring) throws {
    let digits = [Character](text)
    let pairs = stride(from: 0, to: digits.count, by: 2).map { String(digits[$0..<$0 + 2]) }
    self = try pairs.map { try #require(UInt8($0, radix: 16)) }
  }

  var hexadecimal: String {
    map { byte in
      let digits = String(byte, radix: 16)
      return digits.count == 1 ? "0" + digits : digits
    }.joined()
  }
}

/// A node with nothing but its encryption.
final class EncryptedNode {
  private var encryption: Encryption<ClusterKey>
  private var now = Instant(microseconds: 0)

  /// `senders` limits the table of senders that the node keeps to detect replays.
  init(_ ring: KeyRing<ClusterKey>, boot: UInt64 = 1, cluster: String = "unum", senders: Int = 100) {
    encryption = Encryption(ring, cluster: Hash.of(cluster), boot: BootID(high: boot, low: 7), senders: senders)
  }

  /// Returns the bytes that the node would put on the wire.
  func send(_ plain: [UInt8] = EncryptionFixtures.datagram(), salt: UInt32 = 1) throws -> [UInt8] {
    let encrypted = encryption.encrypt(plain, salt: salt)
    return try #require(encrypted)
  }

  /// Decrypts a datagram. The node remembers each one that it accepts, to detect replays.
  func receive(_ bytes: [UInt8], isFromHere: Bool = false) -> Result<[UInt8], DecodeError> {
    do throws(DecodeError) {
      return .success(try encryption.decrypt(bytes, isFromHere: isFromHere, at: now))
    } catch {
      return .failure(error)
    }
  }

  /// Receives a datagram, and returns why the node dropped it; nil if the node accepted it.
  func dropReason(onReceiving bytes: [UInt8], isFromHere: Bool = false) -> DropReason? {
    guard case .failure(let error) = receive(bytes, isFromHere: isFromHere) else { return nil }
    return error.reason
  }

  func change(_ ring: KeyRing<ClusterKey>) { encryption.use(ring) }

  /// Records that this datagram responded to a request of the node, and advances the clock by a second.
  func markFresh(_ bytes: [UInt8]) {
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
    // This fills in each member's `encryptionKey`.
    encryption.keysInUse.add(to: &members)
    return members[0].encryptionKey
  }
}

@Suite(.ownThreads) struct EncryptionTests {
  private let sender: EncryptedNode
  private let receiver: EncryptedNode

  init() throws {
    sender = EncryptedNode(try EncryptionFixtures.ring(1))
    receiver = EncryptedNode(try EncryptionFixtures.ring(1), boot: 2)
  }

  /// `Tests/System/security/test_encryption.py`, with another library, decrypts the same bytes.
  @Test func `the format has not changed`() throws {
    let plain = try receiver.receive([UInt8](hexadecimal: Self.golden[...])).get()

    #expect(try Wire.decode(plain, cluster: Hash.of("unum")).stamp == Stamp(generation: 3, value: 5))
    #expect(try sender.send(plain, salt: 0x0102_0304).hexadecimal == Self.golden)
    #expect(try EncryptionFixtures.key(1).id.description == "7d2ae988d4ed1157")
  }

  private static let golden =
    "0201f13d9f0db8d079f77d2ae988d4ed115700000000000000010000000000000007000000000000000101020304"
    + "3e7d7e8980a89387d36a0b3d66e0eb7851c848aecb4198df16133282496391687af7bf45a36b08cd781ea9ad763b"
    + "cae9725eecf5b5405191a0b747aa9e54ffb036789a063752c8e497c821d4928ef1760a54890e9f1d598a95267a1b954e08"

  @Test(arguments: [0, Wire.maximumPlainSize])
  func `encryption hides the body, adds a fixed overhead, and is reversible`(paddedSize: Int) throws {
    let plain = EncryptionFixtures.datagram(paddedSize: paddedSize)
    // Any range behind the header would do.
    let partOfBody = plain[20..<60]

    let encrypted = try sender.send(plain)

    #expect(receiver.receive(encrypted) == .success(plain))
    #expect(encrypted.count == plain.count + Wire.encryptionOverhead)
    #expect(encrypted.count <= Wire.maximumSize)
    #expect(!encrypted.contains(partOfBody))
  }

  /// These responses have no checksum that the tag could replace, so they grow more than other datagrams.
  @Test(arguments: [Wire.headerSize, Wire.incompatibleResponseSize])
  func `a short response to an incompatible node is encrypted too`(size: Int) throws {
    let plain = Array(EncryptionFixtures.datagram().prefix(size))

    let encrypted = try sender.send(plain)

    #expect(receiver.receive(encrypted) == .success(plain))
    #expect(encrypted.count == size + Wire.encryptionOverhead + Wire.checksumSize)
    #expect(encrypted.count <= Wire.maximumSize)
  }

  @Test func `no bit of an encrypted datagram can be changed`() throws {
    let encrypted = try sender.send()
    var reasons: Set<DropReason> = []

    for bit in 0..<encrypted.count * 8 {
      var changed = encrypted
      changed[bit / 8] ^= 1 << (bit % 8)
      let reason = try #require(receiver.dropReason(onReceiving: changed), "bit \(bit)")
      reasons.insert(reason)
    }

    // A changed key id names an unknown key, and a changed marker of encryption makes the datagram look plain.
    #expect(reasons == [.forged, .encrypted, .unencrypted])
    #expect(receiver.dropReason(onReceiving: encrypted) == nil)
  }

  @Test func `a truncated or extended datagram is dropped`() throws {
    let encrypted = try sender.send()

    for length in 0..<encrypted.count {
      #expect(receiver.dropReason(onReceiving: Array(encrypted[..<length])) != nil, "\(length) bytes")
    }
    #expect(receiver.dropReason(onReceiving: encrypted + [0]) == .forged)
    #expect(receiver.dropReason(onReceiving: encrypted + Array(repeating: 0, count: 1200)) == .oversized)
  }

  /// `UNUM_ENCRYPTION_TRIES=10000000 swift test -c release -Xswiftc -enable-testing --filter EncryptionTests`
  /// tries more.
  @Test func `random bytes never pass as an encrypted datagram`() throws {
    let encrypted = try sender.send()
    #expect(receiver.dropReason(onReceiving: encrypted) == nil)
    var generator = Generator(seed: 1)
    let tries = TestVariable.text("UNUM_ENCRYPTION_TRIES").flatMap(Int.init) ?? 100_000
    // An attacker can copy the clear fields: up to the end of the header, the key id, the boot id or the salt.
    let prefixLengths = [10, 18, 34, 46]

    for _ in 0..<tries {
      let prefixLength = prefixLengths[generator.below(prefixLengths.count)]
      var bytes = Array(encrypted.prefix(prefixLength))
      // Append random bytes, and stop at a random length of at least 20.
      while bytes.count < 20 + generator.below(200) { bytes.append(UInt8(generator.below(256))) }
      guard receiver.dropReason(onReceiving: bytes) != nil else {
        Issue.record("accepted: \(bytes)")
        return
      }
    }

    // The forgeries have not locked the real sender out.
    let next = try sender.send(EncryptionFixtures.datagram(value: 6))
    #expect(receiver.dropReason(onReceiving: next) == nil)
  }

  @Test func `the same datagram is never encrypted the same way twice`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let one = EncryptedNode(ring)
    let other = EncryptedNode(ring, boot: 2)
    // A machine that was copied while the process ran has the same counter, but other randomness.
    let copy = EncryptedNode(ring)

    let encrypted = [try one.send(), try one.send(), try other.send(), try copy.send(salt: 2)]

    // The last 80 bytes lie behind the clear fields, which would differ anyway.
    let bodiesAndTags = Set(encrypted.map { $0.suffix(80) })
    #expect(bodiesAndTags.count == 4)
  }
}

/// Protection against datagrams that somebody has recorded and sends again.
@Suite(.ownThreads) struct EncryptionReplayTests {
  @Test func `a datagram is accepted only once`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let receiver = EncryptedNode(ring, boot: 2)
    let recorded = try (0..<2000).map { try sender.send(EncryptionFixtures.datagram(value: Int64($0))) }

    #expect(recorded.allSatisfy { receiver.dropReason(onReceiving: $0) == nil })
    #expect(recorded.allSatisfy { receiver.dropReason(onReceiving: $0) == .replayed })
  }

  /// Until the sender has responded, its datagrams count as those of an unverified peer.
  @Test func `after a restart of the receiver, old datagrams are dropped once the sender has responded to it`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let recorded = try (0..<50).map { try sender.send(EncryptionFixtures.datagram(value: Int64($0))) }
    let restarted = EncryptedNode(ring, boot: 3)
    #expect(restarted.dropReason(onReceiving: recorded[0]) == nil)

    let response = try sender.send()
    #expect(restarted.dropReason(onReceiving: response) == nil)
    restarted.markFresh(response)

    #expect(recorded.allSatisfy { restarted.dropReason(onReceiving: $0) == .replayed })
    #expect(try restarted.dropReason(onReceiving: sender.send()) == nil)
  }

  @Test func `after a restart of the sender, its old datagrams are still dropped`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring)
    let receiver = EncryptedNode(ring, boot: 2)
    let recorded = try sender.send()
    #expect(receiver.dropReason(onReceiving: recorded) == nil)

    let restarted = EncryptedNode(ring, boot: 3)
    #expect(try receiver.dropReason(onReceiving: restarted.send()) == nil)
    #expect(receiver.dropReason(onReceiving: recorded) == .replayed)
  }

  @Test func `a node accepts its own datagram only from its own machine`() throws {
    let node = EncryptedNode(try EncryptionFixtures.ring(1))
    let own = try node.send()

    #expect(node.dropReason(onReceiving: own) == .replayed)
    #expect(node.dropReason(onReceiving: own, isFromHere: true) == nil)
  }

  /// Decrypting it lets a node tell a mistyped cluster name from a wrong key.
  @Test func `a datagram of another cluster with the same key decrypts, but does not decode`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let sender = EncryptedNode(ring, cluster: "other")
    let receiver = EncryptedNode(ring, boot: 2)
    let encrypted = try sender.send(EncryptionFixtures.datagram(cluster: "other"))

    let plain = try receiver.receive(encrypted).get()
    #expect(throws: DecodeError(.cluster)) { try Wire.decode(plain, cluster: Hash.of("unum")) }

    // Replacing the hash in the header does not help an attacker, because the key is derived from that hash.
    let clusterHash = 2..<Wire.headerSize
    var renamed = encrypted
    renamed[clusterHash] = EncryptionFixtures.datagram()[clusterHash]
    #expect(receiver.dropReason(onReceiving: renamed) == .forged)
  }

  @Test func `an active sender keeps its replay protection when the table of senders overflows`() throws {
    let ring = try EncryptionFixtures.ring(1)
    let receiver = EncryptedNode(ring, boot: 1, senders: 10)
    let activeSender = EncryptedNode(ring, boot: 2)
    let first = try activeSender.send()
    #expect(receiver.dropReason(onReceiving: first) == nil)

    for boot: UInt64 in 3..<100 {
      let shortLivedSender = EncryptedNode(ring, boot: boot)
      #expect(try receiver.dropReason(onReceiving: shortLivedSender.send()) == nil)
      #expect(try receiver.dropReason(onReceiving: activeSender.send()) == nil)
      #expect(receiver.dropReason(onReceiving: first) == .replayed)
    }
  }
}

/// How keys and modes change without a lost datagram.
@Suite(.ownThreads) struct RotationTests {
  /// Whether two nodes with these rings accept each other's datagrams.
  private func areCompatible(_ ring: KeyRing<ClusterKey>, _ otherRing: KeyRing<ClusterKey>) throws -> Bool {
    let one = EncryptedNode(ring)
    let two = EncryptedNode(otherRing, boot: 2)
    let fromOne = try one.send()
    let fromTwo = try two.send()
    return two.dropReason(onReceiving: fromOne) == nil && one.dropReason(onReceiving: fromTwo) == nil
  }

  @Test func `each step of a rotation is compatible with the next, but steps cannot be skipped`() throws {
    let accepting = try EncryptionFixtures.ring(1, mode: .accept)
    let preferring = try EncryptionFixtures.ring(1, mode: .prefer)
    let oldKeyOnly = try EncryptionFixtures.ring(1)
    let oldKeyFirst = try EncryptionFixtures.ring(1, 2)
    let newKeyFirst = try EncryptionFixtures.ring(2, 1)
    let newKeyOnly = try EncryptionFixtures.ring(2)
    let steps = [accepting, preferring, oldKeyOnly, oldKeyFirst, newKeyFirst, newKeyOnly]

    for (step, next) in zip(steps, steps.dropFirst()) { #expect(try areCompatible(step, next)) }
    #expect(try !areCompatible(accepting, oldKeyOnly))
    #expect(try !areCompatible(oldKeyOnly, newKeyOnly))
  }

  @Test func `replay protection continues across a change of the sender's key`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1, 2), boot: 2)
    let before = try sender.send()
    let late = try sender.send()
    #expect(receiver.dropReason(onReceiving: before) == nil)

    sender.change(try EncryptionFixtures.ring(2, 1))

    #expect(try receiver.dropReason(onReceiving: sender.send()) == nil)
    #expect(receiver.dropReason(onReceiving: late) == nil)
    #expect([before, late].allSatisfy { receiver.dropReason(onReceiving: $0) == .replayed })
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id, "the last accepted datagram had the old key")
  }

  @Test func `a sender that goes back to plain datagrams has no key`() throws {
    let sender = EncryptedNode(try EncryptionFixtures.ring(1, mode: .prefer))
    let receiver = EncryptedNode(try EncryptionFixtures.ring(1, mode: .prefer), boot: 2)
    #expect(try receiver.dropReason(onReceiving: sender.send()) == nil)
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id)

    let plain = EncryptionFixtures.datagram()
    #expect(receiver.dropReason(onReceiving: plain) == nil)
    #expect(try receiver.keyOfSender == EncryptionFixtures.key(1).id, "somebody else may have sent it")

    receiver.markFresh(plain)
    #expect(receiver.keyOfSender == nil)
  }

  @Test(arguments: [
    (mode: EncryptionMode.accept, encrypts: false, dropReason: DropReason?.none),
    (mode: .prefer, encrypts: true, dropReason: nil),
    (mode: .require, encrypts: true, dropReason: .unencrypted),
  ])
  func `plain datagrams are accepted until encryption is required`(
    mode: EncryptionMode, encrypts: Bool, dropReason: DropReason?
  ) throws {
    let node = EncryptedNode(try EncryptionFixtures.ring(1, mode: mode))

    #expect(node.dropReason(onReceiving: EncryptionFixtures.datagram()) == dropReason)
    #expect(EncryptedDatagram.isEncrypted(try node.send()) == encrypts)
  }
}
