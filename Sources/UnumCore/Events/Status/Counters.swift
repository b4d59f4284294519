// A node's counters. A counter is a field or an array slot: the core needs no names, no locks and no library for it.

package enum TrafficDirection: String, CaseIterable, Sendable {
  case sent = "sent"
  case received = "received"
}

/// All counters of one node. They only grow.
package struct Counters: Equatable, Sendable {
  private var datagrams = [UInt64](repeating: 0, count: Message.Kind.allCases.count * TrafficDirection.allCases.count)
  private var drops = [UInt64](repeating: 0, count: DropReason.allCases.count)
  /// Probes that ended without an ack, direct or indirect.
  package internal(set) var failedProbes: UInt64 = 0
  /// Accusations against this node that it refuted.
  package internal(set) var refutations: UInt64 = 0
  /// Suspicions that we raised or passed on.
  package internal(set) var suspicions: UInt64 = 0
  /// Deaths that we declared.
  package internal(set) var deaths: UInt64 = 0
  /// Stalls of this process that we noticed.
  package internal(set) var stalls: UInt64 = 0
  /// How often another process said that our advertised address does not lead to us.
  package internal(set) var addressNotices: UInt64 = 0
  package var pulls: UInt64 { datagrams(.pull, .sent) }
  /// Bytes of datagrams, without UDP and IP headers.
  package private(set) var bytesSent: UInt64 = 0
  package private(set) var bytesReceived: UInt64 = 0

  package private(set) var roundTrips = TimeHistogram()

  package init() {}

  package func datagrams(_ kind: Message.Kind, _ direction: TrafficDirection) -> UInt64 {
    datagrams[Counters.slot(kind, direction)]
  }

  package func dropCount(_ reason: DropReason) -> UInt64 { drops[reason.index] }

  mutating func count(_ kind: Message.Kind, _ direction: TrafficDirection, bytes: Int) {
    datagrams[Counters.slot(kind, direction)] += 1
    switch direction {
    case .sent: bytesSent += UInt64(bytes)
    case .received: bytesReceived += UInt64(bytes)
    }
  }

  /// Records the round-trip time of one of our requests.
  mutating func recordRoundTrip(_ time: Duration) { roundTrips.add(time) }

  /// Counts the bytes of a header that was sent in response to an incompatible peer.
  mutating func countIncompatibleResponse() { bytesSent += UInt64(Wire.incompatibleResponseSize) }

  mutating func drop(_ reason: DropReason) { drops[reason.index] += 1 }

  /// The index into `datagrams`, which has a row for each kind and a column for each direction. Kinds count from 1.
  private static func slot(_ kind: Message.Kind, _ direction: TrafficDirection) -> Int {
    let row = Int(kind.rawValue) - 1
    let column = direction == .sent ? 0 : 1
    return row * TrafficDirection.allCases.count + column
  }
}
