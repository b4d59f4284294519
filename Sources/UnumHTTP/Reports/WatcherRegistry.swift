// A bounded room for clients that wait.
//
// The routes have one for watchers, one for writes that wait for copies or for `seen=`, and one for reads that wait for
// `seen=`. So no kind crowds out another, or ordinary requests. A cancelled wait is answered at once: a poll gets its
// answer, a stream ends, and a write gets the receipt so far.

import NIOConcurrencyHelpers
import Unum
import UnumText

final class WatcherRegistry: Sendable {
  /// Who waits. A watcher's wait ends when it closes its sending side, but a request's does not.
  enum Kind: String { case watchers, reads, writes }

  private struct Entry {
    let client: Client
    let machine: Address
    let cancellation: RequestCancellation
  }

  private struct State {
    let share: Int
    /// The taken slots by number; older slots have lower numbers.
    var entries: [Int: Entry] = [:]
    var machines: [Address: Int] = [:]
    /// The machines that have more than their share, so that a refusal need not search all machines.
    var overShare: Set<Address> = []
    /// The slots of requests that have closed their sending side. They may still read, or they may be gone.
    var halfClosed: Set<Int> = []
    /// The watchers that cannot apply the value, in words, by slot.
    var failing: [Int: String] = [:]
    /// The names of the expected watches that have a stream, by slot.
    var names: [Int: String] = [:]
    var last = 0

    @discardableResult
    mutating func remove(_ number: Int) -> Entry? {
      guard let entry = entries.removeValue(forKey: number) else { return nil }
      entry.client.slots.withLockedValue { $0 -= 1 }
      halfClosed.remove(number)
      failing[number] = nil
      names[number] = nil
      count(-1, for: entry.machine)
      return entry
    }

    mutating func count(_ change: Int, for machine: Address) {
      let before = machines[machine, default: 0]
      machines[machine] = before + change > 0 ? before + change : nil
      if before + change > share { overShare.insert(machine) } else if before > share { overShare.remove(machine) }
    }

    /// Frees the slot of a client that may be gone. Otherwise frees the oldest slot of the machine that has the most,
    /// if it is over its share and the new client's machine is not. An evicted client reconnects at once, so without
    /// that condition clients would evict each other for ever.
    mutating func makeRoom(for machine: Address) -> Entry? {
      if let oldest = halfClosed.min() { return remove(oldest) }
      guard machines[machine, default: 0] < share,
        let most = overShare.max(by: { machines[$0, default: 0] < machines[$1, default: 0] })
      else {
        return nil
      }
      return entries.lazy.filter { $0.value.machine == most }.map(\.key).min().flatMap { remove($0) }
    }
  }

  /// One client's slot. It is freed when the wait ends, or on deinit.
  final class Slot: Sendable {
    /// Ends the wait: when it is cancelled, the client gets its response.
    let cancellation: RequestCancellation
    let leave: @Sendable () -> Void

    fileprivate init(cancellation: RequestCancellation, leave: @escaping @Sendable () -> Void) {
      self.cancellation = cancellation
      self.leave = leave
    }

    deinit { leave() }
  }

  let limit: Int
  private let kind: Kind
  private let expected: Set<String>
  private let state: NIOLockedValueBox<State>

  init(of kind: Kind, limit: Int, share: Int, expecting expected: Set<String> = []) {
    self.kind = kind
    self.expected = expected
    self.limit = limit
    state = NIOLockedValueBox(State(share: share))
  }

  var count: Int { state.withLockedValue { $0.entries.count } }

  /// The alarm about failing watchers. It names only the oldest, so that its text stays short and seldom changes.
  var failingAlarm: Alarm? {
    let failing = state.withLockedValue { $0.failing }
    guard let oldest = failing.min(by: { $0.key < $1.key })?.value else { return nil }
    let others = failing.count > 1 ? " and \(failing.count - 1) more" : ""
    return Alarm(.watchFailing, "the watch \(oldest)\(others) cannot apply the value")
  }

  /// The alarm about the expected watches that have no stream.
  var missingAlarm: Alarm? {
    let missing = state.withLockedValue { expected.subtracting($0.names.values) }
    guard !missing.isEmpty else { return nil }
    let names = missing.sorted().map { UntrustedText.quoted($0) }.joined(separator: " or ")
    return Alarm(.watchMissing, "no watch named \(names) follows this node")
  }

  /// Takes a slot, if need be from another machine, or throws `overloaded`.
  /// - Parameter report: the untrusted name under which the client reports that it cannot apply the value.
  func enter(_ client: Client, named name: String? = nil, failingAs report: String? = nil) throws(RouteError) -> Slot {
    let failing = report.map { "\(UntrustedText.quoted($0)) at \(client.address?.host ?? "an unknown address")" }
    let entry = Entry(client: client, machine: Client.machine(at: client.address), cancellation: RequestCancellation())
    let (number, displaced) = state.withLockedValue { state -> (Int?, Entry?) in
      let displaced = state.entries.count >= limit ? state.makeRoom(for: entry.machine) : nil
      guard state.entries.count < limit else { return (nil, nil) }
      client.slots.withLockedValue { $0 += 1 }
      state.last += 1
      state.entries[state.last] = entry
      state.failing[state.last] = failing
      if let name, expected.contains(name) { state.names[state.last] = name }
      state.count(1, for: entry.machine)
      return (state.last, displaced)
    }
    guard let number else {
      throw .notNow(
        "overloaded", "As many \(kind.rawValue) wait at this node as may (\(limit)); ask another node, or do not wait.")
    }
    displaced?.cancellation.cancel()
    (kind == .watchers ? client.watchCancellation : client.writeCancellation).whenCancelled(entry.cancellation.cancel)
    if kind != .watchers {
      client.watchCancellation.whenCancelled { [state] in
        state.withLockedValue { if $0.entries[number] != nil { $0.halfClosed.insert(number) } }
      }
    }
    return Slot(cancellation: entry.cancellation) { [state] in
      state.withLockedValue { _ = $0.remove(number) }
    }
  }

  func cancelAll() {
    for entry in state.withLockedValue({ Array($0.entries.values) }) { entry.cancellation.cancel() }
  }
}
