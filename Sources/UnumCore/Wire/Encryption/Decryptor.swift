// Decrypts incoming datagrams, and drops replays.
//
// For each process that has sent a valid tag, we keep the derived key and a replay window. So an attacker without the
// cluster's key cannot grow the list. The attacker can only make us derive a key for each datagram, which takes
// microseconds and no memory.

/// The processes whose datagrams a node has decrypted.
struct Decryptor: Sendable {
  private struct Sender: Sendable {
    let boot: BootID
    var keyID: KeyID
    var key: any ProcessKey
    var window: ReplayWindow
    /// The address that the sender advertised last. A process may move to another address.
    var address: Address?
    /// The value of `decryptedCount` at the sender's last datagram.
    var lastUse: UInt64
    /// Whether the sender has responded unencrypted since that datagram.
    var isPlain = false

    /// Records another datagram; false if it is a replay.
    mutating func recordDatagram(
      _ counter: UInt64, _ keyID: KeyID, _ key: any ProcessKey, lastUse: UInt64, at now: () -> Instant
    ) -> Bool {
      guard window.recordIfNew(counter, at: now()) else { return false }
      self.lastUse = lastUse
      isPlain = false
      if self.keyID != keyID {
        self.keyID = keyID
        self.key = key
      }
      return true
    }
  }

  /// The senders, in the order of their boot ids.
  private var senders: [Sender] = []
  private var decryptedCount: UInt64 = 0
  private let maximumSenders: Int

  /// Remembers at most `maximumSenders` senders (see `evictSilentSenders`).
  init(maximumSenders: Int) { self.maximumSenders = maximumSenders }

  mutating func decrypt(
    _ encrypted: [UInt8], with ring: KeyRing<some EncryptionKey>, at now: () -> Instant
  ) throws(DecodeError) -> [UInt8] {
    guard encrypted.count <= Wire.maximumSize else { throw DecodeError(.oversized) }
    guard encrypted.count >= EncryptedDatagram.minimumSize, let header = Header(encrypted) else {
      throw DecodeError(.malformed)
    }
    let keyID = EncryptedDatagram.keyID(in: encrypted)
    // An unknown key is refused before any cryptography.
    guard ring.contains(keyID) else { throw DecodeError(.encrypted) }
    let boot = EncryptedDatagram.boot(in: encrypted)
    let (index, isKnown) = locate(boot)
    let isKeyCached = isKnown && senders[index].keyID == keyID
    let key: (any ProcessKey)? =
      if isKeyCached {
        senders[index].key
      } else {
        ring[keyID]?.processKey(cluster: header.cluster, boot: boot)
      }
    guard let key, let plain = EncryptedDatagram.decrypt(encrypted, with: key) else { throw DecodeError(.forged) }
    // Only now is the counter authenticated.
    decryptedCount += 1
    let counter = EncryptedDatagram.counter(in: encrypted)
    let address = DatagramPreview.sender(of: plain)
    if isKnown {
      let isNew = senders[index].recordDatagram(counter, keyID, key, lastUse: decryptedCount, at: now)
      guard isNew else { throw DecodeError(.replayed) }
      if let address { senders[index].address = address }
    } else {
      let sender = Sender(
        boot: boot, keyID: keyID, key: key, window: ReplayWindow(at: counter), address: address,
        lastUse: decryptedCount)
      senders.insert(sender, at: index)
      if senders.count > maximumSenders { evictSilentSenders() }
    }
    return plain
  }

  /// Evicts the half of the senders that have been silent longest. An eviction scans the whole list, so we evict many
  /// at once.
  private mutating func evictSilentSenders() {
    let median = senders.map(\.lastUse).sorted()[senders.count / 2]
    senders.removeAll { $0.lastUse < median }
  }

  /// Marks a datagram as fresh: it echoed the nonce of our request, which a recorded datagram cannot do.
  mutating func markFresh(_ encrypted: [UInt8], at now: Instant) {
    let (index, isKnown) = locate(EncryptedDatagram.boot(in: encrypted))
    guard isKnown, !senders[index].window.hasFreshDatagram else { return }
    senders[index].window.markFresh(EncryptedDatagram.counter(in: encrypted), at: now)
  }

  /// Records that a sender responded unencrypted. This matters only to operators, while a cluster gets its first key.
  mutating func plainResponseReceived(from address: Address?) {
    for index in senders.indices where senders[index].address == address { senders[index].isPlain = true }
  }

  /// The position of this process, or the position where it would be inserted.
  private func locate(_ boot: BootID) -> (index: Int, isKnown: Bool) {
    let index = BinarySearch.first(below: senders.count) { senders[$0].boot >= boot }
    let isKnown = index < senders.count && senders[index].boot == boot
    return (index, isKnown)
  }

  /// The keys that processes used last, with the addresses that they advertise, in no order.
  var uses: [KeyUse] {
    senders.compactMap { sender in
      guard !sender.isPlain, let address = sender.address else { return nil }
      return KeyUse(address: address, lastUse: sender.lastUse, id: sender.keyID)
    }
  }
}
