internal import UnumCore

/// The stamps that each process held, by its incarnations: the ground truth for what nodes show of others' copies.
struct StampHistory {
  private struct Key: Hashable {
    var address: Address
    var incarnation: UInt64
  }

  /// The processes that had each incarnation. Two processes may share an incarnation. After its clock was turned back,
  /// a new process picks a number just above what its peers remember. Its predecessor may have used that number without
  /// those peers hearing of it.
  private var processesByIncarnation: [Key: [Int]] = [:]
  /// The incarnations that a liar claimed for the member it impersonated. The real member may reach the same one later.
  private var forgedIncarnations: Set<Key> = []
  /// Members in whose name a liar sent `Stamp.initial`.
  private var impersonated: Set<Key> = []
  /// The stamps of each process, oldest first.
  private var stamps: [[Stamp]] = []

  /// Adds a process that starts with this stamp, and returns its number.
  mutating func addProcess(with stamp: Stamp) -> Int {
    stamps.append([stamp])
    return stamps.count - 1
  }

  /// Records that a process gives itself this incarnation at this address.
  mutating func addIncarnation(_ address: Address, _ incarnation: UInt64, _ process: Int) {
    processesByIncarnation[Key(address: address, incarnation: incarnation), default: []].append(process)
  }

  /// Records an incarnation that a liar claims for the member whom it impersonates.
  mutating func markClaimedByLiar(_ address: Address, _ incarnation: UInt64) {
    forgedIncarnations.insert(Key(address: address, incarnation: incarnation))
  }

  /// Records the stamp that a process holds now. Returns whether it has changed.
  mutating func recordStamp(_ stamp: Stamp, of process: Int) -> Bool {
    guard stamps[process].last != stamp else { return false }
    stamps[process].append(stamp)
    return true
  }

  /// Records that a liar speaks as this member, and sends `Stamp.initial` in its name.
  mutating func markImpersonated(_ address: Address, _ incarnation: UInt64) {
    impersonated.insert(Key(address: address, incarnation: incarnation))
  }

  /// Whether it is certain that no process with this address and incarnation held this stamp. It is uncertain if no
  /// process had the incarnation, if a liar had it too, or if a liar claimed this stamp for it.
  func certainlyNeverHeld(_ stamp: Stamp, by address: Address, at incarnation: UInt64) -> Bool {
    let key = Key(address: address, incarnation: incarnation)
    if forgedIncarnations.contains(key) { return false }
    guard let processes = processesByIncarnation[key] else { return false }
    if stamp == .initial, impersonated.contains(key) { return false }
    // Search backwards, because the stamp is nearly always among the last.
    let wasHeld = processes.contains { stamps[$0].reversed().contains(stamp) }
    return !wasHeld
  }
}
