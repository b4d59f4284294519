import UnumText

/// A value that a node held, as `/history` lists it. Tools rely on the field names, so none ever changes.
public struct HistoryEntry: Codable, Sendable {
  /// Where a node got a value from.
  @nonexhaustive public enum Origin: String, Codable, Sendable {
    /// A client's write over HTTP.
    case client
    /// A write by the application that runs the node.
    case application
    /// Another node, or a client that had seen the value on one.
    case notifier
    /// The disk, at the node's start.
    case disk
    /// The configured initial value.
    case initial
    /// The replacement of a stamp that was discarded when the node's clock was set back.
    case clock
    /// The end of the preceding timed write.
    case timer
  }

  /// What became of a write that no longer leads to the value, as far as its node can tell.
  @nonexhaustive public enum WriteStatus: String, Codable, Sendable {
    /// A concurrent write overwrote the write.
    case overwritten
    /// The node cannot tell whether the current value was written on top of the write.
    case unknown
    /// The write was a plain one, and a later forced write replaced it.
    case replaced
  }

  /// The later writes with the same value and timer, by the same writer as far as is known.
  public struct Repetition: Codable, Sendable {
    /// How many there were. A node may miss some that other nodes accepted.
    public let count: UInt64
    /// The generation of the last one.
    public let generation: UInt64
    /// When the node got the last one, by its own clock (RFC 3339).
    public let time: String
  }

  /// The value and its generation.
  public private(set) var stamp: Stamp
  /// When the node got the value, by its own clock (RFC 3339).
  public private(set) var time: String
  /// The node's name.
  public let node: String
  /// Where the node got the value from.
  public let origin: Origin
  /// The client's IP address, or the notifier's name.
  public private(set) var from: String?
  /// The IP address of the client that brought a notify.
  public private(set) var via: String?
  /// The name of the client's token.
  public private(set) var token: String?
  /// True if the node knows that the value was forced; otherwise nil.
  public let forced: Bool?
  /// What became of the write; nil unless the entry is a write that was replaced or may be lost.
  public internal(set) var outcome: WriteStatus?
  /// The write that overwrote this one, if that is known.
  public internal(set) var overwrittenBy: Stamp?
  /// The repetitions, such as a lock's renewals. They have no entries of their own.
  public private(set) var repeatedUntil: Repetition?
  /// The number of the bit, if the value differs in exactly one from the value before it in the list.
  public private(set) var changedBit: Int?

  init(
    _ stamp: Stamp, from source: History.Source, isForced: Bool, at time: UInt64, on node: String,
    repeated: (count: UInt64, generation: UInt64, time: UInt64)?
  ) {
    repeatedUntil = repeated.map { Repetition(count: $0, generation: $1, time: Timestamp.text(microseconds: $2)) }
    self.stamp = stamp
    self.time = Timestamp.text(microseconds: time)
    self.node = node
    forced = isForced ? true : nil
    switch source {
    case .client(let client):
      origin = .client
      from = client.address?.host
      token = client.token
    case .application: origin = .application
    case .notifier(let name, let client):
      origin = .notifier
      from = name
      via = client?.address?.host
      token = client?.token
    case .disk: origin = .disk
    case .initial: origin = .initial
    case .clock: origin = .clock
    case .timer: origin = .timer
    }
  }

  /// Whether the entry's node accepted the value as a write.
  public var isWrite: Bool { origin == .client || origin == .application }

  /// Whether the entry is a write, or a notify that came with a named token.
  private var knowsWriter: Bool { isWrite || token != nil }

  var latest: Repetition { repeatedUntil ?? Repetition(count: 0, generation: stamp.generation, time: time) }

  /// The stamp of the last repetition, or else the entry's own.
  var lastStamp: Stamp { Stamp(generation: latest.generation, value: stamp.value, timer: stamp.timer) }

  func beginsOrEnds(with other: Stamp) -> Bool { other == stamp || other == lastStamp }

  /// Merges the entries of several nodes: every write, and for each other stamp an entry that knows its writer, or else
  /// the first. The result is in the order of the stamps, which decides which write wins; the clocks may differ.
  package static func merged(_ entries: [HistoryEntry]) -> [HistoryEntry] {
    let order = { (entry: HistoryEntry) -> (Stamp, Int, Int, String, String) in
      (entry.stamp, entry.isWrite ? 0 : 1, entry.knowsWriter ? 0 : 1, entry.time, entry.node)
    }
    var runs: [[HistoryEntry]] = []
    let stamps = Set(entries.map(\.stamp))
    for entry in entries.flatMap({ $0.split(around: stamps, among: entries) }).sorted(by: { order($0) < order($1) }) {
      if runs.last?.last?.stamp.hasSameContent(as: entry.stamp) != true { runs.append([]) }
      runs[runs.count - 1].append(entry)
    }
    return markingBits(in: markingCollisions(in: runs.flatMap(folded)))
  }

  /// Of different writes in one generation, at most one was kept. If no node has said which, as after a restart, their
  /// outcomes are unknown.
  private static func markingCollisions(in entries: [HistoryEntry]) -> [HistoryEntry] {
    var marked = entries
    let open = entries.indices.filter { entries[$0].isWrite && entries[$0].outcome == nil }
    for rivals in Dictionary(grouping: open, by: { entries[$0].latest.generation }).values {
      guard Set(rivals.map { entries[$0].lastStamp }).count > 1 else { continue }
      for index in rivals { marked[index].outcome = .unknown }
    }
    return marked
  }

  /// Splits the repetitions off if another value came in between, as on the other side of a partition. One of them has
  /// then changed the value. The second part begins with the first that we can prove, or else with the last.
  private func split(around stamps: Set<Stamp>, among entries: [HistoryEntry]) -> [HistoryEntry] {
    guard repeatedUntil != nil,
      let other = stamps.filter({ spans($0) && !$0.hasSameContent(as: stamp) }).max()
    else { return [self] }
    var first = self
    (first.repeatedUntil, first.outcome, first.overwrittenBy) = (nil, nil, nil)
    var last = lastRepetition
    if isWrite, let copy = firstCopy(after: other, among: entries) { (last.stamp, last.time) = (copy.stamp, copy.time) }
    last.extend(to: self, count: max(latest.count, 1) - 1)
    return [first, last]
  }

  /// Another node's entry for one of these repetitions, whose stamps are not recorded. A stamp is one of them if it
  /// came from this entry's node, and no other entry of that node can stand for it.
  private func firstCopy(after other: Stamp, among entries: [HistoryEntry]) -> HistoryEntry? {
    let same = entries.filter { $0.stamp.hasSameContent(as: stamp) }
    let rivals = same.filter { $0.node == node && $0.stamp != stamp }
    let sent = same.filter { $0.origin == .notifier && $0.from == node }
    let copies = sent.filter { copy in
      other < copy.stamp && copy.stamp < lastStamp && !rivals.contains(where: { $0.spans(copy.stamp) })
    }
    return copies.min { ($0.stamp, $0.time) < ($1.stamp, $1.time) }
  }

  private func spans(_ other: Stamp) -> Bool { stamp <= other && other <= lastStamp }

  private var lastRepetition: HistoryEntry {
    var last = self
    (last.stamp, last.time, last.repeatedUntil) = (lastStamp, latest.time, nil)
    return last
  }

  /// Folds entries with the same value and timer into one for each writer.
  private static func folded(_ run: [HistoryEntry]) -> [HistoryEntry] {
    var kept: [HistoryEntry] = []
    for entry in run {
      if let index = kept.lastIndex(where: entry.repeatsWrite) {
        let (known, more) = (kept[index].latest.count, entry.latest.count)
        // Two nodes have the same entry if one has a copy of the other's data directory.
        let isCopy = (entry.stamp, entry.time) == (kept[index].stamp, kept[index].time)
        kept[index].extend(to: entry, count: isCopy ? max(known, more) : known &+ 1 &+ more)
      } else if entry.isWrite || !kept.contains(where: entry.addsNothing) {
        kept.append(entry)
      }
    }
    // Other nodes may know of repetitions that no writer's node has told us about. Anybody may have made those.
    for entry in run where entry.origin == .notifier && kept.allSatisfy({ $0.lastStamp < entry.lastStamp }) {
      let last = kept.count - 1
      if kept[last].knowsWriter {
        kept.append(entry.lastRepetition)
      } else {
        kept[last].extend(to: entry, count: max(kept[last].latest.count &+ 1, entry.latest.count))
      }
    }
    return kept
  }

  /// Whether both are writes by one writer. The node counts, because 127.0.0.1 is another machine on each.
  private func repeatsWrite(of earlier: HistoryEntry) -> Bool {
    let hasSameWriter = (origin, from, token, forced) == (earlier.origin, earlier.from, earlier.token, earlier.forced)
    let isKept = outcome == nil && earlier.outcome == nil
    return isWrite && hasSameWriter && isKept && node == earlier.node
  }

  /// Whether this entry, which is not a write, only shows that a node held the same value as the earlier one.
  private func addsNothing(to earlier: HistoryEntry) -> Bool {
    let isSecondHand = origin == .notifier && !knowsWriter || origin == .disk
    return stamp == earlier.stamp
      || isSecondHand && earlier.origin != .initial && (forced == nil || earlier.forced == true)
  }

  private mutating func extend(to other: HistoryEntry, count: UInt64) {
    let last = other.lastStamp > lastStamp ? other.latest : latest
    if count > 0 { repeatedUntil = Repetition(count: count, generation: last.generation, time: last.time) }
  }

  /// Sets `changedBit` in entries that are in the order of their stamps.
  static func markingBits(in entries: [HistoryEntry]) -> [HistoryEntry] {
    entries.indices.map { index in
      var entry = entries[index]
      // A write that was kept is not based on one that was overwritten, and no write on one of its own generation.
      let base = entries[..<index].last {
        $0.stamp.generation < entry.stamp.generation && (!$0.isWhollyOverwritten || entry.isWhollyOverwritten)
      }
      let difference = entry.stamp.value ^ (base ?? entry).stamp.value
      entry.changedBit = difference.nonzeroBitCount == 1 ? difference.trailingZeroBitCount : nil
      return entry
    }
  }

  /// With repetitions, the outcome is that of the last one.
  private var isWhollyOverwritten: Bool { outcome == .overwritten && repeatedUntil == nil }

  /// Formats entries as a table for people, as `/history` shows it. Names are escaped, because they are untrusted.
  package static func table(_ entries: [HistoryEntry]) -> String {
    let rows = entries.map { entry in
      [
        UntrustedText.visible(entry.time), String(entry.stamp.generation), entry.valueInWords,
        UntrustedText.name(entry.node),
        entry.originInWords + (entry.token.map { " as \(UntrustedText.name($0))" } ?? "")
          + (entry.forced == true ? ", forced" : ""),
        entry.outcomeInWords,
      ]
    }
    return Table.aligned([["TIME", "GENERATION", "VALUE", "NODE", "ORIGIN", "OUTCOME"]] + rows)
  }

  /// The value. It names the changed bit only if the old or the new value has more than three digits, as the page does.
  private var valueInWords: String {
    guard let bit = changedBit else { return stamp.valueInWords }
    let mask: Int64 = 1 << bit
    guard max(stamp.value.magnitude, (stamp.value ^ mask).magnitude) > 999 else { return stamp.valueInWords }
    return "\(stamp.valueInWords) (bit \(bit) \(stamp.value & mask == 0 ? "off" : "on"))"
  }

  private var outcomeInWords: String {
    let parts = [
      repeatedUntil.map {
        "repeated \($0.count == 1 ? "once" : "\($0.count) times") until \(UntrustedText.visible($0.time))"
      },
      overwrittenBy.map { "overwritten by \($0.text)" } ?? outcome?.rawValue,
    ].compactMap { $0 }
    return parts.isEmpty ? "-" : parts.joined(separator: ", ")
  }

  private var originInWords: String {
    let from = from.map(UntrustedText.name)
    return switch origin {
    case .client: "written by \(from ?? "a client")"
    case .application: "written by the application"
    case .notifier: "brought by \(from ?? "somebody")" + (via.map { " via \(UntrustedText.name($0))" } ?? "")
    case .disk: "read from the disk"
    case .initial: "the initial value"
    case .clock: "taken when the clock was set back"
    case .timer: "the end of a timed write"
    }
  }
}

extension Stamp {
  /// Whether both have the same value and timer, so that writing one on top of the other changes nothing.
  func hasSameContent(as other: Stamp) -> Bool { value == other.value && timer == other.timer }
}

/// The answer to `/history`.
package struct NodeHistory: Codable, Sendable {
  /// The node's gossip address, which is unique, unlike its name.
  package let address: String
  /// The node's HTTPS port; nil if it has none.
  package let httpsPort: UInt16?
  /// The node's values, in the order of their stamps.
  package let entries: [HistoryEntry]

  package init(address: String, httpsPort: UInt16?, entries: [HistoryEntry]) {
    self.address = address
    self.httpsPort = httpsPort
    self.entries = entries
  }
}
