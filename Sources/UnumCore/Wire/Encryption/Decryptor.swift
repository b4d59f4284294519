// Decrypts incoming datagrams, and drops replays.
//
// For each process that has sent a valid tag, we keep the derived key and a replay window, so only key holders can add
// to the list. Others can make us derive a key for each datagram, which takes microseconds and no memory.

/// The processes whose datagrams a node has decrypted.
struct Decryptor: Sendable {
  private struct Sender: Sendable {
    let boot: BootID
    var id: KeyID
    var key: any ProcessKey
    var window: ReplayWindow
    /// The sender's advertised address.
    let address: Address?
    /// The value of `decryptedCount` at the sender's last datagram.
    var heard: UInt64
    /// Whether the sender has answered unencrypted since that datagram.
    var isPlain = false

    /// Records another datagram; false if it is a replay.
    mutating func take(
      _ counter: UInt64, _ id: KeyID, _ key: any ProcessKey, heard: UInt64, at now: () -> Instant
    ) -> Bool {
      guard window.take(counter, at: now()) else { return false }
      self.heard = heard
      isPlain = false
      if self.id != id {
        self.id = id
        self.key = key
      }
      return true
    }
  }

  /// The senders, in the order of their boot ids.
  private var senders: [Sender] = []
  private var decryptedCount: UInt64 = 0
  private let limit: Int

  /// Remembers at most `limit` senders (see `forgetSilent`).
  init(limit: Int) { self.limit = limit }

  mutating func decrypt(
    _ encrypted: [UInt8], with ring: KeyRing<some EncryptionKey>, at now: () -> Instant
  ) throws(DecodeError) -> [UInt8] {
    guard encrypted.count <= Wire.maximumSize else { throw DecodeError(.oversized) }
    guard encrypted.count >= EncryptedDatagram.leastSize, let header = Header(encrypted) else {
      throw DecodeError(.malformed)
    }
    let id = EncryptedDatagram.id(in: encrypted)
    // An unknown key is refused before any cryptography.
    guard ring.contains(id) else { throw DecodeError(.encrypted) }
    let boot = EncryptedDatagram.boot(in: encrypted)
    let (place, isKnown) = self.place(of: boot)
    let key =
      isKnown && senders[place].id == id
      ? senders[place].key : ring[id]?.processKey(cluster: header.cluster, boot: boot)
    guard let key, let plain = EncryptedDatagram.plain(encrypted, key) else { throw DecodeError(.forged) }
    // Only now is the counter authenticated.
    decryptedCount += 1
    let counter = EncryptedDatagram.counter(in: encrypted)
    if isKnown {
      guard senders[place].take(counter, id, key, heard: decryptedCount, at: now) else { throw DecodeError(.replayed) }
    } else {
      let sender = Sender(
        boot: boot, id: id, key: key, window: ReplayWindow(at: counter), address: DatagramPreview(plain)?.sender,
        heard: decryptedCount)
      senders.insert(sender, at: place)
      if senders.count > limit { forgetSilent() }
    }
    return plain
  }

  /// Evicts the least recently heard half of the senders. That takes a full pass, so it should be rare.
  private mutating func forgetSilent() {
    let middle = senders.map(\.heard).sorted()[senders.count / 2]
    senders.removeAll { $0.heard < middle }
  }

  /// Marks a datagram as fresh: it answered the nonce of our request, which a recorded datagram cannot do.
  mutating func prove(_ encrypted: [UInt8], at now: Instant) {
    let (place, isKnown) = self.place(of: EncryptedDatagram.boot(in: encrypted))
    guard isKnown, !senders[place].window.isProven else { return }
    senders[place].window.prove(EncryptedDatagram.counter(in: encrypted), at: now)
  }

  /// Records that a sender answered unencrypted. This matters only to operators, while a cluster gets its first key.
  mutating func heardPlain(from address: Address?) {
    for place in senders.indices where senders[place].address == address { senders[place].isPlain = true }
  }

  /// The position of this process, or the position where it would be inserted.
  private func place(of boot: BootID) -> (Int, isKnown: Bool) {
    let place = BinarySearch.first(below: senders.count) { senders[$0].boot >= boot }
    return (place, place < senders.count && senders[place].boot == boot)
  }

  /// The keys that processes used last, with the addresses that they advertise, in no order.
  var uses: [KeyUse] {
    senders.filter { !$0.isPlain }.compactMap { sender in
      sender.address.map { KeyUse(address: $0, heard: sender.heard, id: sender.id) }
    }
  }
}
