// Limits how many clients wait at once. Each takes a slot for as long as it waits.
//
// The routes have three registries: for watchers, for writes that wait for copies or for `seen=`, and for reads that
// wait for `seen=`. So no kind crowds out another, or ordinary requests. A cancelled wait ends at once: a long poll
// gets its response, a stream ends, and a write reports the copies that it has so far.

import NIOConcurrencyHelpers
import Unum
import UnumCore
import UnumText

final class WatcherRegistry: Sendable {
  /// Who waits. If a client closes its sending side, a watcher stops waiting, but a read or a write goes on.
  enum Kind: String { case watchers, reads, writes }

  private struct Entry {
    let client: Client
    let machine: Address
    let cancellation: RequestCancellation
  }

  private struct State {
    /// How many slots one machine may keep when all are taken.
    let share: Int
    /// The taken slots by number; older slots have lower numbers.
    var entries: [Int: Entry] = [:]
    var slotCounts: [Address: Int] = [:]
    /// The machines that have more than their share, so that a refusal need not search all machines.
    var overShare: Set<Address> = []
    /// The slots of clients that have closed their sending side. Such a client may still be reading, or may be gone.
    var halfClosed: Set<Int> = []
    /// Descriptions of the watchers that report that they cannot apply the value, by slot.
    var failing: [Int: String] = [:]
    var expected: ExpectedWatches
    var lastNumber = 0

    @discardableResult
    mutating func remove(_ number: Int) -> Entry? {
      guard let entry = entries.removeValue(forKey: number) else { return nil }
      entry.client.slotCount.withLockedValue { $0 -= 1 }
      halfClosed.remove(number)
      failing[number] = nil
      expected.streamEnded(inSlot: number)
      adjustSlotCount(by: -1, for: entry.machine)
      return entry
    }

    mutating func adjustSlotCount(by change: Int, for machine: Address) {
      let before = slotCounts[machine, default: 0]
      let after = before + change
      slotCounts[machine] = after > 0 ? after : nil
      if after > share {
        overShare.insert(machine)
      } else if before > share {
        overShare.remove(machine)
      }
    }

    /// Frees a slot for a new client at `machine`, and returns the evicted entry. Half-closed clients go first, because
    /// they may be gone. Otherwise a machine below its share may take the oldest slot of the machine that is furthest
    /// above its share. No other eviction is allowed: an evicted client reconnects at once, so clients would evict each
    /// other for ever.
    mutating func makeRoom(for machine: Address) -> Entry? {
      if let oldest = halfClosed.min() { return remove(oldest) }
      guard slotCounts[machine, default: 0] < share else { return nil }
      let busiestMachine = overShare.max { slotCounts[$0, default: 0] < slotCounts[$1, default: 0] }
      guard let busiestMachine else { return nil }
      let slotNumbers = entries.lazy.filter { $0.value.machine == busiestMachine }.map(\.key)
      guard let oldest = slotNumbers.min() else { return nil }
      return remove(oldest)
    }
  }

  /// One client's slot. It is freed when the wait ends, or on deinit.
  final class Slot: Sendable {
    /// Cancelling this ends the wait, and the client gets its response.
    let cancellation: RequestCancellation
    let release: @Sendable () -> Void

    fileprivate init(cancellation: RequestCancellation, leave: @escaping @Sendable () -> Void) {
      self.cancellation = cancellation
      self.release = leave
    }

    deinit { release() }
  }

  let limit: Int
  private let kind: Kind
  private let state: NIOLockedValueBox<State>

  init(of kind: Kind, limit: Int, share: Int, expecting expected: ExpectedWatches = ExpectedWatches(names: [])) {
    self.kind = kind
    self.limit = limit
    state = NIOLockedValueBox(State(share: share, expected: expected))
  }

  var count: Int { state.withLockedValue { $0.entries.count } }

  /// The alarm about failing watchers. It names only the oldest, so that its text stays short and seldom changes.
  func failingAlarm(of nodeName: String) -> Alarm? {
    let failing = state.withLockedValue { $0.failing }
    guard let oldest = failing.min(by: { $0.key < $1.key })?.value else { return nil }
    let others = failing.count > 1 ? " and \(failing.count - 1) more" : ""
    return Alarm(.watchFailing, "the watch \(oldest)\(others) cannot apply the value from \(nodeName)")
  }

  /// The alarm about the expected watchers that are not running.
  func missingAlarm(of nodeName: String) -> Alarm? {
    state.withLockedValue { $0.expected.alarm(of: nodeName, at: .sinceBoot) }
  }

  var appliedStamps: [Stamp?] { state.withLockedValue { $0.expected.appliedStamps } }

  func heartbeatReceived(from name: String, saying progress: ExpectedWatches.Progress) {
    state.withLockedValue { $0.expected.heartbeatReceived(from: name, saying: progress, at: .sinceBoot) }
  }

  /// Takes a slot, evicting another client if need be, or throws `overloaded`.
  /// - Parameter failingName: the untrusted name under which the client reports that it cannot apply the value.
  func takeSlot(for client: Client, stream: ExpectedWatches.Stream? = nil, failingAs failingName: String? = nil)
    throws(RouteError) -> Slot
  {
    let failingDescription = failingName.map { name in
      let host = client.address?.host ?? "an unknown address"
      return "\(UntrustedText.quoted(name)) at \(host)"
    }
    let entry = Entry(client: client, machine: Client.machine(at: client.address), cancellation: RequestCancellation())
    var evicted: Entry?
    let number = state.withLockedValue { state -> Int? in
      if state.entries.count >= limit { evicted = state.makeRoom(for: entry.machine) }
      guard state.entries.count < limit else { return nil }
      client.slotCount.withLockedValue { $0 += 1 }
      state.lastNumber += 1
      let number = state.lastNumber
      state.entries[number] = entry
      state.failing[number] = failingDescription
      if let stream { state.expected.streamOpened(stream, inSlot: number) }
      state.adjustSlotCount(by: 1, for: entry.machine)
      return number
    }
    guard let number else {
      throw RouteError(
        .overloaded, "as many \(kind.rawValue) wait at this node as may (\(limit))",
        remedy: "Ask another node, or do not wait")
    }
    evicted?.cancellation.cancel()
    switch kind {
    case .watchers:
      client.watchCancellation.whenCancelled(entry.cancellation.cancel)
    case .reads, .writes:
      client.requestCancellation.whenCancelled(entry.cancellation.cancel)
      // If the client closes its sending side, the request keeps waiting, but is the first to be evicted.
      client.watchCancellation.whenCancelled { [state] in
        state.withLockedValue { state in
          if state.entries[number] != nil { state.halfClosed.insert(number) }
        }
      }
    }
    return Slot(cancellation: entry.cancellation) { [state] in
      state.withLockedValue { _ = $0.remove(number) }
    }
  }

  func cancelAll() {
    let entries = state.withLockedValue { Array($0.entries.values) }
    for entry in entries { entry.cancellation.cancel() }
  }
}
