internal import UnumCore

/// The stamps that each process held, by its incarnations: the ground truth for what nodes show of others' copies.
struct StampHistory {
  private struct Key: Hashable {
    var address: Address
    var incarnation: UInt64
  }

  private var ofClaims: [Key: [Int]] = [:]
  /// The incarnations that a liar with a member's cookie claimed for itself. The member may take the same one later.
  private var ofLiars: Set<Key> = []
  /// Members in whose name a liar claimed to know of no write.
  private var misquoted: Set<Key> = []
  /// The stamps of each process, oldest first.
  private var stamps: [[Stamp]] = []

  /// Adds a process that starts with this stamp, and returns its number.
  mutating func begin(with stamp: Stamp) -> Int {
    stamps.append([stamp])
    return stamps.count - 1
  }

  /// Records that a process gives itself this incarnation at this address.
  mutating func addIncarnation(_ address: Address, _ incarnation: UInt64, _ life: Int) {
    ofClaims[Key(address: address, incarnation: incarnation), default: []].append(life)
  }

  /// Records an incarnation that a liar claims as the member itself.
  mutating func markClaimedByLiar(_ address: Address, _ incarnation: UInt64) {
    ofLiars.insert(Key(address: address, incarnation: incarnation))
  }

  /// Records the stamp that a process holds now. Returns whether it has changed.
  mutating func holds(_ life: Int, _ stamp: Stamp) -> Bool {
    guard stamps[life].last != stamp else { return false }
    stamps[life].append(stamp)
    return true
  }

  /// Records that a liar speaks as this member, and claims to know of no write.
  mutating func markMisquoted(_ address: Address, _ incarnation: UInt64) {
    misquoted.insert(Key(address: address, incarnation: incarnation))
  }

  /// Whether the process of this incarnation ever held this stamp; nil if no process had the incarnation, if a liar had
  /// it too, or if a liar claimed this stamp for it. Two processes may share an incarnation: one whose clock was turned
  /// back picks a number above what others remember, which its predecessor may have reached elsewhere.
  func held(_ address: Address, _ incarnation: UInt64, _ stamp: Stamp) -> Bool? {
    let key = Key(address: address, incarnation: incarnation)
    guard !ofLiars.contains(key), let lives = ofClaims[key], stamp != .initial || !misquoted.contains(key) else {
      return nil
    }
    // The stamp is nearly always among the last.
    return lives.contains { stamps[$0].reversed().contains(stamp) }
  }
}
