// Gossip encryption at one node: what happens to its datagrams between the protocol and the network.
//
// The protocol itself knows nothing about it. It gets datagrams as they were before they were encrypted, and hears of
// those that were dropped (`Event.dropped`).

/// Encrypts what a node sends, and decrypts what it receives.
package struct Encryption<Key: EncryptionKey>: Sendable {
  package private(set) var ring: KeyRing<Key>
  private let cluster: UInt64
  private let boot: BootID
  private var processKey: any ProcessKey
  private var counter: UInt64 = 0
  private var decryptor: Decryptor

  /// Twice as many senders as there may be members: if there are more, half of them are forgotten at once, and those
  /// must not be members. They take 7 MB.
  package static var usualSenders: Int { 20_000 }

  /// - Parameters:
  ///   - cluster: the hash of the cluster's name.
  ///   - boot: a random number that no other process has.
  ///   - senders: how many processes to remember.
  package init(_ ring: KeyRing<Key>, cluster: UInt64, boot: BootID, senders: Int = usualSenders) {
    self.ring = ring
    self.cluster = cluster
    self.boot = boot
    processKey = ring.first.processKey(cluster: cluster, boot: boot)
    decryptor = Decryptor(limit: senders)
  }

  /// Switches to these keys. The counter continues, so that others keep what they know of this process.
  package mutating func use(_ ring: KeyRing<Key>) {
    if ring.first != self.ring.first { processKey = ring.first.processKey(cluster: cluster, boot: boot) }
    self.ring = ring
  }

  /// The datagram as it goes out.
  /// - Parameter salt: a random number, drawn from the system after the plain datagram was made.
  /// - Returns: nil if the cipher fails.
  package mutating func encrypt(_ plain: [UInt8], salt: UInt32) -> [UInt8]? {
    guard ring.mode != .accept else { return plain }
    counter += 1
    var encrypted = EncryptedDatagram.header(of: plain, ring.firstID, boot, counter: counter, salt: salt)
    return processKey.encrypt(EncryptedDatagram.plaintext(of: plain), into: &encrypted) ? encrypted : nil
  }

  /// Decrypts a received datagram, and returns it as the protocol reads it.
  /// - Parameter isFromHere: whether it came from this machine. Our own datagrams come back if we are our own seed,
  ///   which tells us that we are the first node. If they come from elsewhere, somebody has recorded them.
  package mutating func decrypt(
    _ bytes: [UInt8], isFromHere: @autoclosure () -> Bool, at now: @autoclosure () -> Instant
  ) throws(DecodeError) -> [UInt8] {
    guard bytes.count >= Wire.headerSize else { throw DecodeError(.malformed) }
    guard EncryptedDatagram.isEncrypted(bytes) else {
      guard ring.mode != .require else { throw DecodeError(.unencrypted) }
      return bytes
    }
    if bytes.count >= EncryptedDatagram.leastSize, EncryptedDatagram.boot(in: bytes) == boot, !isFromHere() {
      throw DecodeError(.replayed)
    }
    return try decryptor.decrypt(bytes, with: ring, at: now)
  }

  /// The node has handled this datagram, and it answered a request of ours, so it is not a replay. After a process's
  /// first encrypted answer, its earlier datagrams are refused. A plain answer shows that its sender does not encrypt.
  package mutating func prove(_ bytes: [UInt8], at now: Instant) {
    guard EncryptedDatagram.isEncrypted(bytes) else { return decryptor.heardPlain(from: Peek(bytes)?.sender) }
    if bytes.count >= EncryptedDatagram.leastSize { decryptor.prove(bytes, at: now) }
  }

  /// The key that each process encrypted with.
  package var keysInUse: KeysInUse {
    KeysInUse(own: ring.mode == .accept ? nil : ring.firstID, others: decryptor.uses)
  }
}

/// The key with which a process encrypted its last datagram.
struct KeyUse: Sendable {
  let address: Address
  /// When that datagram came, counted in datagrams.
  let heard: UInt64
  let id: KeyID
}

/// The key that each process encrypted with, copied out of `Encryption` so that datagrams need not wait while members
/// are looked up.
package struct KeysInUse: Sendable {
  /// This node's key; nil while it does not encrypt.
  let own: KeyID?
  let others: [KeyUse]

  /// Notes the key of each member.
  package func add(to members: inout [Member]) {
    let uses = others.sorted { ($0.address, $0.heard) < ($1.address, $1.heard) }
    for index in members.indices {
      let address = members[index].address
      // Of several processes at one address, the most recently heard one sorts last.
      let next = BinarySearch.first(below: uses.count) { uses[$0].address > address }
      members[index].encryptionKey =
        members[index].isSelf ? own : next > 0 && uses[next - 1].address == address ? uses[next - 1].id : nil
    }
  }
}
