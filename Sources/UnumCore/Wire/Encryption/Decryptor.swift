// Decrypts incoming datagrams, and drops replays.
//
// For each process that has sent a valid authentication tag, a node keeps the derived key and the numbers that it has
// seen. Nobody without a key can add to this list. Anybody who knows the name of a key, which is no secret, can make a
// node derive a process key for each datagram. That takes some microseconds and leaves nothing behind.

/// The processes whose datagrams a node has decrypted.
struct Decryptor: Sendable {
  private struct Sender: Sendable {
    let boot: BootID
    var id: KeyID
    var key: any ProcessKey
    var window: ReplayWindow
    /// The address that it advertises.
    let address: Address?
    /// When it was last heard, counted in datagrams.
    var heard: UInt64
    /// Whether it has answered with a plain datagram since.
    var isPlain = false

    /// Notes another datagram. Returns false if it came before.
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

  /// - Parameter limit: the most senders to remember. If there are more, the node forgets those that have been silent
  ///   for longest.
  init(limit: Int) { self.limit = limit }

  var count: Int { senders.count }

  /// The datagram as it was before it was encrypted.
  mutating func decrypt(
    _ encrypted: [UInt8], with ring: KeyRing<some EncryptionKey>, at now: () -> Instant
  ) throws(DecodeError) -> [UInt8] {
    guard encrypted.count <= Wire.maximumSize else { throw DecodeError(.oversized) }
    guard encrypted.count >= EncryptedDatagram.leastSize, let header = Header(encrypted) else {
      throw DecodeError(.malformed)
    }
    let id = EncryptedDatagram.id(in: encrypted)
    // An unknown name costs no cryptography.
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
        boot: boot, id: id, key: key, window: ReplayWindow(at: counter), address: Peek(plain)?.sender,
        heard: decryptedCount)
      senders.insert(sender, at: place)
      if senders.count > limit { forgetSilent() }
    }
    return plain
  }

  /// Forgets the half that has been silent for longest: all at once, because that takes a pass over all.
  private mutating func forgetSilent() {
    let middle = senders.map(\.heard).sorted()[senders.count / 2]
    senders.removeAll { $0.heard < middle }
  }

  /// The sender of this datagram answered a request of ours with it. A recorded datagram cannot do that, because
  /// requests have nonces.
  mutating func prove(_ encrypted: [UInt8], at now: Instant) {
    let (place, isKnown) = self.place(of: EncryptedDatagram.boot(in: encrypted))
    guard isKnown, !senders[place].window.isProven else { return }
    senders[place].window.prove(EncryptedDatagram.counter(in: encrypted), at: now)
  }

  /// This sender answered with a plain datagram. This matters only to operators, while a cluster gets its first key.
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
