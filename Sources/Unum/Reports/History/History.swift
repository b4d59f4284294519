// The last values that a node held, and where each came from.
//
// A write only appends to a ring buffer; text, order and the status of writes are worked out when somebody asks.
// Threads may deliver a write and its loss in either order, so losses have their own ring, and name writes by their
// stamps. The writer is not gossiped, which would cost every datagram; `unum history` asks the members instead.

import NIOCore
import UnumCore

package struct History: Sendable {
  /// Who sent a request over HTTP: the address and the name of the token, as far as they are known.
  package typealias Client = (address: Address?, token: String?)

  /// Where a value came from.
  package enum Source: Sendable {
    /// A write over HTTP.
    case client(Client)
    /// A write inside the process.
    case application
    /// A member's datagram, or a client's notify under this name.
    case notifier(String, via: Client?)
    /// The stamp that the node started with.
    case disk, initial
    /// The replacement of a stamp that was above the ceiling after the clock was set back.
    case clock
    /// The end of a timed write.
    case timer

    /// Whether a timed write from this source continues one from `earlier`. Only the node that accepts a write knows
    /// its writer, so a local write after a remote one begins a new entry, which records the writer.
    fileprivate func continues(_ earlier: Source) -> Bool {
      switch (self, earlier) {
      case (.client(let one), .client(let other)): one.address?.host == other.address?.host && one.token == other.token
      case (.application, .application), (.notifier, _): true
      default: false
      }
    }
  }

  /// A value, with the repetitions that were folded into it.
  private struct Value {
    let stamp: Stamp
    let source: Source
    let isForced: Bool
    let time: UInt64
    var lastRepetition: (generation: UInt64, time: UInt64)?
  }

  private enum Loss {
    case overwritten(Stamp, by: Stamp)
    case unknown(count: UInt64, before: Stamp)
    case replaced(through: Stamp)
  }

  /// The size of each ring. It holds months of manual writes, in 50 kB. More would make each answer longer, and a
  /// program that writes in a loop fills any ring.
  private static let limit = 500

  private var values = CircularBuffer<Value>()
  /// The lost writes. Each entry concerns at least one write, so this ring reaches back at least as far as `values`.
  private var losses = CircularBuffer<Loss>()

  /// Records a value at `time`, in microseconds since 1970.
  /// - Returns: whether the stamp only repeats the timed write before it, and was folded into that.
  @discardableResult
  mutating func add(_ stamp: Stamp, from source: Source, isForced: Bool = false, at time: UInt64) -> Bool {
    if stamp.timer != nil, let last = values.last, stamp.repeats(last.stamp), source.continues(last.source),
      isForced == last.isForced
    {
      if stamp.generation > last.lastRepetition?.generation ?? last.stamp.generation {
        values[values.index(before: values.endIndex)].lastRepetition = (stamp.generation, time)
      }
      return true
    }
    if values.count == History.limit { values.removeFirst() }
    values.append(Value(stamp: stamp, source: source, isForced: isForced, time: time))
    return false
  }

  /// Records a report if it concerns a value; returns whether the value only repeats a timed write.
  mutating func add(_ report: Report, via client: Client?, at time: @autoclosure () -> UInt64) -> Bool {
    switch report {
    case .valueChanged(_, let stamp, let notifier, let isForced):
      return add(stamp, from: .notifier(notifier, via: client), isForced: isForced, at: time())
    case .timerEnded(let timed): if let end = timed.end { add(end, from: .timer, at: time()) }
    case .stampGivenUp(_, let stamp): add(stamp, from: .clock, at: time())
    case .writeOverwritten(let write, let winner): add(.overwritten(write, by: winner))
    case .writesUnknown(let count, let stamp): add(.unknown(count: count, before: stamp))
    case .writesReplaced(let last): add(.replaced(through: last))
    default: break
    }
    return false
  }

  private mutating func add(_ loss: Loss) {
    if losses.count == History.limit { losses.removeFirst() }
    losses.append(loss)
  }

  /// The values in the order of their stamps.
  func entries(of node: String) -> [HistoryEntry] {
    var entries = values.map {
      HistoryEntry(
        $0.stamp, from: $0.source, isForced: $0.isForced, at: $0.time, on: node, lastRepetition: $0.lastRepetition)
    }
    // With voters, a write here also arrives as an agreed value, or as the end of a timer if it equals that.
    let written = entries.filter(\.isWrite).map(\.stamp)
    entries.removeAll { ($0.origin == .notifier || $0.origin == .timer) && written.contains($0.stamp) }
    entries.sort { $0.stamp < $1.stamp }
    markLosses(in: &entries)
    return entries
  }

  private func markLosses(in entries: inout [HistoryEntry]) {
    // Our writes for which no loss has been seen yet, in order.
    var open = entries.indices.filter { entries[$0].isWrite }
    for loss in losses {
      switch loss {
      case .overwritten(let write, let winner):
        guard let place = open.firstIndex(where: { entries[$0].includes(write) }) else { continue }
        let index = open.remove(at: place)
        entries[index].outcome = .overwritten
        entries[index].overwrittenBy = winner
      case .unknown(let count, let stamp):
        // The report has only a count. It refers to our latest writes below the new stamp.
        let passed = open.prefix { entries[$0].stamp < stamp }
        var places = passed.indices.suffix(Int(clamping: count))
        // The repetitions of a timed write are writes too, and may account for the whole count.
        if let repeated = places.last(where: { entries[open[$0]].repeatedUntil != nil }) {
          places = places[repeated...]
        }
        for index in open[places] { entries[index].outcome = .unknown }
        open.removeSubrange(places)
      case .replaced(let last):
        for index in open where entries[index].forced == nil && entries[index].latest.generation <= last.generation {
          entries[index].outcome = .replaced
        }
        open.removeAll { entries[$0].outcome != nil }
      }
    }
  }
}
