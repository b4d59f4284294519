// What members have said about their disks and their watches while clients wait. The member list has no room for that.

struct MemberReports: Sendable {
  /// The stamps that members are known to have on their disks.
  private(set) var stored = GreatestByMember<Stamp>()
  private var watches = GreatestByMember<WatchProgress>()
  /// The members whose last ack reported a failed disk.
  private(set) var failedDisks: [Address] = []

  private static let diskFailed = AlarmSet(kinds: [.diskFailed])

  func watchProgress(of member: MemberEntry) -> WatchProgress {
    guard member.expectsWatches else { return .complete }
    return watches[member] ?? .unconfirmed
  }

  /// Records a member's own datagram.
  mutating func record(_ message: Message) {
    let sender = message.sender
    if message.body == .ack, let alarms = message.alarms {
      failedDisks.removeAll { $0 == sender.address }
      if alarms.contains(MemberReports.diskFailed) { failedDisks.append(sender.address) }
    }
    if message.watches != .complete { watches.record(message.watches, of: sender) }
    if sender.durability == .stored {
      stored.record(message.stamp, of: sender)
    } else if let generation = sender.storedGeneration {
      // We do not learn the stored value. Assuming the least one never overstates what the disk has.
      stored.record(Stamp(generation: generation, value: .min), of: sender)
    }
  }
}

/// A fact that only grows. Datagrams may be reordered, so this keeps the greatest that each member has stated.
struct GreatestByMember<Value: Comparable & Sendable>: Sendable {
  private struct Row: Sendable {
    let address: Address
    /// A row is valid for one incarnation, because another process may hold something else.
    let incarnation: UInt64
    let value: Value
  }

  /// Sorted by address, because each datagram from a member needs a search.
  private var rows: [Row] = []

  subscript(member: MemberEntry) -> Value? {
    let index = position(of: member.address)
    guard index < rows.count, rows[index].address == member.address else { return nil }
    return rows[index].incarnation == member.incarnation ? rows[index].value : nil
  }

  mutating func record(_ value: Value, of sender: Message.Sender) {
    let row = Row(address: sender.address, incarnation: sender.incarnation, value: value)
    let index = position(of: sender.address)
    guard index < rows.count, rows[index].address == sender.address else { return rows.insert(row, at: index) }
    if rows[index].incarnation != sender.incarnation || rows[index].value < value { rows[index] = row }
  }

  private func position(of address: Address) -> Int {
    BinarySearch.first(below: rows.count) { rows[$0].address >= address }
  }
}
