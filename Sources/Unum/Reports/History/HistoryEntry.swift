// One line of a history, as `/history` sends it and `unum history` reads it.

import UnumText

/// A value that a node held. Tools rely on the names: we may add some, but never change one.
public struct HistoryEntry: Codable, Sendable {
  /// Where a node got a value from.
  public enum Origin: String, Codable, Sendable {
    /// A client wrote it over HTTP.
    case client
    /// The application that runs the node wrote it.
    case application
    /// Another node, or a client that had seen it, brought it.
    case notifier
    /// It was on the disk at the start.
    case disk
    /// It is the initial value.
    case initial
    /// The node took it when its clock was set back.
    case clock
    /// It is the end of the timed write before it.
    case timer
  }

  /// What became of a write that no longer leads to the value, as far as its node can tell.
  public enum WriteStatus: String, Codable, Sendable {
    /// A concurrent write overwrote it.
    case overwritten
    /// The node cannot tell whether the value was written on top of it.
    case unknown
  }

  /// A write that had the value and the timer of a running timed write, and its writer as far as that is known.
  public struct Repetition: Codable, Sendable {
    /// The generation that it got.
    public let generation: UInt64
    /// When the node got it, by its own clock (RFC 3339).
    public let time: String
  }

  /// The value and its generation.
  public let stamp: Stamp
  /// When the node got it, by its own clock (RFC 3339).
  public let time: String
  /// The node's name.
  public let node: String
  /// Where the node got it from.
  public let origin: Origin
  /// The client's IP address, or the notifier's name.
  public private(set) var from: String?
  /// The IP address of the client that brought a notify, or a stamp that it had seen.
  public private(set) var via: String?
  /// The name of the client's token.
  public private(set) var token: String?
  /// Nil unless it is a write that may be lost.
  public internal(set) var outcome: WriteStatus?
  /// The write that overwrote it, if that is known.
  public internal(set) var overwrittenBy: Stamp?
  /// The last repetition of a timed write, such as the last renewal of a lock. Repetitions have no entries of their own.
  public private(set) var repeatedUntil: Repetition?

  init(
    _ stamp: Stamp, from source: History.Source, at time: UInt64, on node: String,
    lastRepetition: (generation: UInt64, time: UInt64)?
  ) {
    repeatedUntil = lastRepetition.map { Repetition(generation: $0, time: Timestamp.text(microseconds: $1)) }
    self.stamp = stamp
    self.time = Timestamp.text(microseconds: time)
    self.node = node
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

  /// Whether its node accepted it as a write.
  public var isWrite: Bool { origin == .client || origin == .application }

  private var latest: Repetition { repeatedUntil ?? Repetition(generation: stamp.generation, time: time) }

  /// Whether this stamp is the entry's own, or one of its repetitions.
  func includes(_ other: Stamp) -> Bool {
    other == stamp || other.repeats(stamp) && (stamp.generation...latest.generation).contains(other.generation)
  }

  /// The entries of several nodes as one list: every write, and for each other stamp the first node that held it.
  ///
  /// The order is that of the stamps, which decides who wins, and not that of the clocks, which may differ.
  public static func merged(_ entries: [HistoryEntry]) -> [HistoryEntry] {
    let order = { (entry: HistoryEntry) in (entry.stamp, entry.isWrite ? 0 : 1, entry.time, entry.node) }
    return entries.sorted { order($0) < order($1) }.reduce(into: []) { list, entry in
      guard let last = list.last, entry.continues(last) else { return list.append(entry) }
      if entry.latest.generation > last.latest.generation { list[list.count - 1].repeatedUntil = entry.latest }
    }
  }

  /// Whether it adds nothing to the entry before it, except perhaps later repetitions.
  private func continues(_ earlier: HistoryEntry) -> Bool {
    guard isWrite else { return stamp == earlier.stamp || stamp.repeats(earlier.stamp) }
    let hasSameWriter = (origin, from, token) == (earlier.origin, earlier.from, earlier.token)
    return stamp.repeats(earlier.stamp) && hasSameWriter && outcome == nil
  }

  /// A table for people, as `/history` shows it. Names in it are escaped, because they are untrusted.
  public static func table(_ entries: [HistoryEntry]) -> String {
    let rows = entries.map { entry in
      [
        UntrustedText.visible(entry.time), String(entry.stamp.generation), entry.stamp.valueInWords,
        UntrustedText.name(entry.node),
        entry.originInWords + (entry.token.map { " as \(UntrustedText.name($0))" } ?? ""),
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
public struct NodeHistory: Codable, Sendable {
  /// Where the node gossips. Names need not be unique, and this is.
  public let address: String
  /// Where it speaks TLS; nil if it does not.
  public let httpsPort: UInt16?
  /// In the order of their stamps.
  public let entries: [HistoryEntry]

  package init(address: String, httpsPort: UInt16?, entries: [HistoryEntry]) {
    self.address = address
    self.httpsPort = httpsPort
    self.entries = entries
  }
}
