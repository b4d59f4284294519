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

  /// A write that repeated the value and the timer of a running timed write, by the same writer as far as is known.
  public struct Repetition: Codable, Sendable {
    /// The repetition's generation.
    public let generation: UInt64
    /// When the node got the repetition, by its own clock (RFC 3339).
    public let time: String
  }

  /// The value and its generation.
  public let stamp: Stamp
  /// When the node got the value, by its own clock (RFC 3339).
  public let time: String
  /// The node's name.
  public let node: String
  /// Where the node got the value from.
  public let origin: Origin
  /// The client's IP address, or the notifier's name.
  public private(set) var from: String?
  /// The IP address of the client that brought a notify, or a stamp that it had seen.
  public private(set) var via: String?
  /// The name of the client's token.
  public private(set) var token: String?
  /// True if the node knows that the value was forced; otherwise nil.
  public let forced: Bool?
  /// What became of the write; nil unless the entry is a write that was replaced or may be lost.
  public internal(set) var outcome: WriteStatus?
  /// The write that overwrote this one, if that is known.
  public internal(set) var overwrittenBy: Stamp?
  /// The last repetition of a timed write, such as a lock's last renewal. Repetitions have no entries of their own.
  public private(set) var repeatedUntil: Repetition?

  init(
    _ stamp: Stamp, from source: History.Source, isForced: Bool, at time: UInt64, on node: String,
    lastRepetition: (generation: UInt64, time: UInt64)?
  ) {
    repeatedUntil = lastRepetition.map { Repetition(generation: $0, time: Timestamp.text(microseconds: $1)) }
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

  var latest: Repetition { repeatedUntil ?? Repetition(generation: stamp.generation, time: time) }

  /// Whether this stamp is the entry's own, or one of its repetitions.
  func includes(_ other: Stamp) -> Bool {
    other == stamp || other.repeats(stamp) && (stamp.generation...latest.generation).contains(other.generation)
  }

  /// Merges the entries of several nodes: every write, and for each other stamp the first node that held it. The result
  /// is in the order of the stamps, which decides which write wins, and not in that of the clocks, which may differ.
  package static func merged(_ entries: [HistoryEntry]) -> [HistoryEntry] {
    let order = { (entry: HistoryEntry) in (entry.stamp, entry.isWrite ? 0 : 1, entry.time, entry.node) }
    return entries.sorted { order($0) < order($1) }.reduce(into: []) { list, entry in
      guard let last = list.last, entry.continues(last) else { return list.append(entry) }
      if entry.latest.generation > last.latest.generation { list[list.count - 1].repeatedUntil = entry.latest }
    }
  }

  /// Whether this entry adds nothing to the one before it, except perhaps later repetitions.
  private func continues(_ earlier: HistoryEntry) -> Bool {
    guard isWrite else { return stamp == earlier.stamp || stamp.repeats(earlier.stamp) }
    let hasSameWriter = (origin, from, token) == (earlier.origin, earlier.from, earlier.token)
    return stamp.repeats(earlier.stamp) && hasSameWriter && outcome == nil && forced == earlier.forced
  }

  /// Formats entries as a table for people, as `/history` shows it. Names are escaped, because they are untrusted.
  package static func table(_ entries: [HistoryEntry]) -> String {
    let rows = entries.map { entry in
      [
        UntrustedText.visible(entry.time), String(entry.stamp.generation), entry.stamp.valueInWords,
        UntrustedText.name(entry.node),
        entry.originInWords + (entry.token.map { " as \(UntrustedText.name($0))" } ?? "")
          + (entry.forced == true ? ", forced" : ""),
        entry.outcomeInWords,
      ]
    }
    return Table.aligned([["TIME", "GENERATION", "VALUE", "NODE", "ORIGIN", "OUTCOME"]] + rows)
  }

  private var outcomeInWords: String {
    let parts = [
      repeatedUntil.map { "repeated until \(UntrustedText.visible($0.time))" },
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
