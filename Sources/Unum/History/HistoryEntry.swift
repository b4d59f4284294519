// One line of a history, as `/history` sends it and `unum history` reads it.

package import UnumCore

/// A value that a node held. Tools rely on the names: we may add some, but never change one.
package struct HistoryEntry: Codable, Sendable {
  /// The kinds of `History.Source`.
  package enum Origin: String, Codable, Sendable { case client, application, notifier, disk, initial, clock }
  /// What became of a write that no longer leads to the value, as far as its node can tell.
  package enum Fate: String, Codable, Sendable { case overwritten, unknown }

  package let stamp: Stamp
  /// When the node got it, by its own clock (RFC 3339).
  package let time: String
  /// The node's name.
  package let node: String
  package let origin: Origin
  /// The client's IP address, or the notifier's name.
  private(set) var from: String?
  /// The IP address of the client that brought a notify, or a stamp that it had seen.
  private(set) var via: String?
  /// The name of the client's token.
  private(set) var token: String?
  var fate: Fate?
  var overwrittenBy: Stamp?

  init(_ stamp: Stamp, from source: History.Source, at time: UInt64, on node: String) {
    (self.stamp, self.time, self.node) = (stamp, Timestamp.text(microseconds: time), node)
    switch source {
    case .client(let client): (origin, from, token) = (.client, client.address?.host, client.token)
    case .application: origin = .application
    case .notifier(let name, let client):
      (origin, from, via, token) = (.notifier, name, client?.address?.host, client?.token)
    case .disk: origin = .disk
    case .initial: origin = .initial
    case .clock: origin = .clock
    }
  }

  /// Whether its node accepted it as a write.
  package var isWrite: Bool { origin == .client || origin == .application }

  /// A table for people. Everything in it may come from a stranger.
  package static func table(_ entries: [HistoryEntry]) -> String {
    let rows = entries.map { entry in
      [
        ForeignText.visible(entry.time), String(entry.stamp.generation), String(entry.stamp.value),
        ForeignText.name(entry.node), entry.originInWords + (entry.token.map { " as \(ForeignText.name($0))" } ?? ""),
        entry.overwrittenBy.map { "overwritten by \($0.text)" } ?? entry.fate?.rawValue ?? "-",
      ]
    }
    return Table.aligned([["TIME", "GENERATION", "VALUE", "NODE", "ORIGIN", "FATE"]] + rows)
  }

  private var originInWords: String {
    let from = from.map(ForeignText.name)
    return switch origin {
    case .client: "written by \(from ?? "a client")"
    case .application: "written by the application"
    case .notifier: "brought by \(from ?? "somebody")" + (via.map { " via \(ForeignText.name($0))" } ?? "")
    case .disk: "read from the disk"
    case .initial: "the initial value"
    case .clock: "taken when the clock was set back"
    }
  }
}

/// The answer to `/history`.
package struct NodeHistory: Codable, Sendable {
  /// Where the node gossips. Names need not be unique, and this is.
  package let address: String
  /// Where it speaks TLS; nil if it does not.
  package let httpsPort: UInt16?
  package let entries: [HistoryEntry]

  package init(address: String, httpsPort: UInt16?, entries: [HistoryEntry]) {
    (self.address, self.httpsPort, self.entries) = (address, httpsPort, entries)
  }
}
