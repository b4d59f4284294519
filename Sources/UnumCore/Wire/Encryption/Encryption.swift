// Gossip encryption, between the protocol and the network. The protocol sees only plain datagrams, and an event for
// each drop.

/// Encrypts what a node sends, and decrypts what it receives.
package struct Encryption<Key: EncryptionKey>: Sendable {
  package private(set) var ring: KeyRing<Key>
  private let cluster: UInt64
  private let boot: BootID
  private var processKey: any ProcessKey
  private var counter: UInt64 = 0
  private var decryptor: Decryptor

  /// How many senders to remember (7 MB). A full list evicts half of its senders, so this is twice the maximum number
  /// of members.
  package static var defaultMaximumSenders: Int { 20_000 }

  /// Takes the cluster's hash, a boot id that no other process has, and how many senders to remember.
  package init(_ ring: KeyRing<Key>, cluster: UInt64, boot: BootID, senders: Int = defaultMaximumSenders) {
    self.ring = ring
    self.cluster = cluster
    self.boot = boot
    processKey = ring.first.processKey(cluster: cluster, boot: boot)
    decryptor = Decryptor(maximumSenders: senders)
  }

  /// Switches to these keys. The counter continues, so that the receivers' replay windows stay valid.
  package mutating func use(_ ring: KeyRing<Key>) {
    if ring.first != self.ring.first { processKey = ring.first.processKey(cluster: cluster, boot: boot) }
    self.ring = ring
  }

  /// Encrypts a datagram, unless the mode is `accept`; nil if the cipher fails.
  /// - Parameter salt: a random number, drawn from the system after the plain datagram was made.
  package mutating func encrypt(_ plain: [UInt8], salt: UInt32) -> [UInt8]? {
    guard ring.mode != .accept else { return plain }
    counter += 1
    var encrypted = EncryptedDatagram.header(of: plain, ring.firstID, boot, counter: counter, salt: salt)
    guard processKey.encrypt(EncryptedDatagram.plaintext(of: plain), into: &encrypted) else { return nil }
    return encrypted
  }

  /// Decrypts a received datagram.
  /// - Parameter isFromHere: whether the datagram came from this machine.
  package mutating func decrypt(
    _ bytes: [UInt8], isFromHere: @autoclosure () -> Bool, at now: @autoclosure () -> Instant
  ) throws(DecodeError) -> [UInt8] {
    guard bytes.count >= Wire.headerSize else { throw DecodeError(.malformed) }
    guard EncryptedDatagram.isEncrypted(bytes) else {
      guard ring.mode != .require else { throw DecodeError(.unencrypted) }
      return bytes
    }
    // A node that is its own seed receives its own datagrams. From any other machine, they are replays.
    let isOwnDatagram = bytes.count >= EncryptedDatagram.minimumSize && EncryptedDatagram.boot(in: bytes) == boot
    if isOwnDatagram, !isFromHere() { throw DecodeError(.replayed) }
    return try decryptor.decrypt(bytes, with: ring, at: now)
  }

  /// Marks a datagram as fresh, because it responded to a request of ours. After a process's first encrypted response,
  /// its older datagrams are refused. A plain response shows that its sender does not encrypt.
  package mutating func markFresh(_ bytes: [UInt8], at now: Instant) {
    guard EncryptedDatagram.isEncrypted(bytes) else {
      return decryptor.plainResponseReceived(from: DatagramPreview.sender(of: bytes))
    }
    if bytes.count >= EncryptedDatagram.minimumSize { decryptor.markFresh(bytes, at: now) }
  }

  package var keysInUse: KeyUsageSnapshot {
    let localKey = ring.mode == .accept ? nil : ring.firstID
    return KeyUsageSnapshot(localKey: localKey, others: decryptor.uses)
  }
}

/// The key with which a process encrypted its last datagram.
struct KeyUse: Sendable {
  let address: Address
  /// How many datagrams we had decrypted when the process's last datagram arrived. It serves as a timestamp.
  let lastUse: UInt64
  let id: KeyID
}

/// The key that each process last used. It is a copy, so that datagrams need not wait while members are looked up.
package struct KeyUsageSnapshot: Sendable {
  /// This node's key; nil while it does not encrypt.
  let localKey: KeyID?
  let others: [KeyUse]

  /// Sets each member's `encryptionKey`.
  package func add(to members: inout [Member]) {
    let uses = others.sorted { ($0.address, $0.lastUse) < ($1.address, $1.lastUse) }
    for index in members.indices {
      if members[index].isSelf {
        members[index].encryptionKey = localKey
      } else {
        members[index].encryptionKey = latestKey(at: members[index].address, in: uses)
      }
    }
  }

  private func latestKey(at address: Address, in sortedUses: [KeyUse]) -> KeyID? {
    // Of several processes at one address, the one that sent most recently sorts last.
    let end = BinarySearch.first(below: sortedUses.count) { sortedUses[$0].address > address }
    guard let latest = sortedUses[..<end].last, latest.address == address else { return nil }
    return latest.id
  }
}
