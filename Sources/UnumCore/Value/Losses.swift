// The writes of this node that another stamp replaced without being written on top of them.
//
// At first such a write is only contested: another node may have written on top of it, and that branch may still win.
// In a fast stream this happens many times a second. The write is lost once every member has come over to the winner's
// side (`RollCall`). If we cannot find that out, its fate is unknown.
//
// Rejected: counting a loss at once and taking it back later (nobody can trust such a count, or alert on it), and
// waiting until all members hold one stamp (a stream never pauses for that long).

/// A write of this node, and the stamp that replaced it.
package struct LostWrite: Equatable, Sendable {
  package var write: Write
  package var winner: Stamp
  /// The wall clock when it was replaced, in microseconds since 1970.
  package var noticed: UInt64
}

/// Contested and lost writes.
package struct Losses: Equatable, Sendable {
  /// A replaced write, and when that happened.
  struct Entry: Equatable, Sendable {
    var loss: LostWrite
    var replaced: Instant
  }

  /// What the node knows about the members that could still bring a contested write back.
  struct Evidence: Equatable, Sendable {
    /// Since this time, each member has shown our stamp, or one that led to it; nil if we do not know such a time.
    var agreedSince: Instant?
    /// Writes that were replaced before this time have waited long enough.
    var expiry: Instant
  }

  /// How many writes were declared lost. It only grows.
  package private(set) var lost: UInt64 = 0
  /// How many of these came back anyway, through a node that we did not know of. It only grows.
  package private(set) var restored: UInt64 = 0
  /// Both lists are in the order in which their writes were replaced.
  private var open: [Entry] = []
  private var declared: [Entry] = []
  /// No entry has a higher generation.
  private var highest: UInt64 = 0

  /// How many lost writes we remember individually. A stamp can name writes up to eight generations back, and with them
  /// restore others up to eight before. In each generation, at most one was ours.
  static let named = 2 * Int(Lineage.reach) + 1
  /// How many writes may be contested; the fate of older ones is unknown. The entries take 150 kB, and are enough for a
  /// node that loses a hundred writes a second while a roll call takes 20 s.
  static let mostContested = 2048
  /// How long rival branches get to show themselves before agreement counts. They overtake each other within
  /// milliseconds, or within a probe or two if pushes get lost. More would only delay the count.
  static let grace: Duration = .seconds(1)

  /// How many writes are contested now.
  package var contested: Int { open.count }

  /// The latest lost writes, oldest first.
  var recent: [LostWrite] { declared.map(\.loss) }

  /// The entries that this write's lineage may lead back to; nearly always none.
  func withinReach(of write: Write) -> [Entry] {
    guard highest > 0, highest + Lineage.reach >= write.generation else { return [] }
    return declared + open.suffix(Losses.named)
  }

  /// Adds a contested write. If there is no room, it gives up on the oldest ones, and returns how many there were.
  mutating func contest(_ entry: Entry) -> UInt64 {
    // Evict an eighth at once, because each eviction moves all the other entries.
    let evicted = open.count < Losses.mostContested ? 0 : Losses.mostContested / 8
    open.removeFirst(evicted)
    open.append(entry)
    highest = max(highest, entry.loss.write.generation)
    return UInt64(evicted)
  }

  /// Removes a write that was kept after all, or never accepted. Returns false if it is not listed.
  @discardableResult
  mutating func remove(_ stamp: Stamp) -> Bool {
    if let index = open.lastIndex(where: { $0.loss.write.stamp == stamp }) {
      open.remove(at: index)
      return true
    }
    guard let index = declared.lastIndex(where: { $0.loss.write.stamp == stamp }) else { return false }
    declared.remove(at: index)
    restored += 1
    return true
  }

  /// Gives up on the contested writes that satisfy the condition, and returns how many there were.
  mutating func abandon(where isUnknown: (Entry) -> Bool) -> UInt64 {
    let before = open.count
    open.removeAll(where: isUnknown)
    return UInt64(before - open.count)
  }

  /// Declares contested writes lost if no member can bring them back, and returns them.
  /// - Parameter accepted: greater writes still wait for the disk, and may be refused.
  mutating func declare(by evidence: Evidence, upTo accepted: Stamp) -> [LostWrite] {
    guard let agreed = evidence.agreedSince else { return [] }
    let isLost = { (entry: Entry) in
      entry.replaced + Losses.grace <= agreed && entry.loss.write.stamp <= accepted
    }
    let entries = open.filter(isLost)
    open.removeAll(where: isLost)
    lost += UInt64(entries.count)
    declared = Array((declared + entries).suffix(Losses.named))
    return entries.map(\.loss)
  }
}
