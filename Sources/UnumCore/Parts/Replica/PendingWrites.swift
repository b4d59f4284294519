// Clients' writes that are not answered yet, and what each of them waits for.
//
// A write waits at most twice. In a node's first moments it waits until the node knows what the cluster holds, or has
// waited long enough for that: otherwise a restarted node would write at generation 1, and the write would be lost.
// Then it gets its stamp. With a disk it waits again, and nobody sees it, until the disk has that stamp.
//
// At most one stamp is on its way to the disk, always the newest: all writes that come meanwhile share the next one
// (group commit). We do not try again after a disk has reported an error: nobody knows what is left of a page whose
// sync failed, even if the next sync succeeds. A disk that hangs counts as failed until it answers.

/// The waiting writes, in the order in which they came, and what the disk has.
struct PendingWrites: Equatable, Sendable {
  /// What a write waits for.
  private enum State: Equatable, Sendable {
    /// For the cluster's stamp, because the write goes on top of it.
    case firstStamp(Write.Change)
    /// For the disk.
    case disk(StampWithLineage)
  }

  private struct Waiting: Equatable, Sendable {
    let request: RequestID
    let state: State
  }

  private var list: [Waiting] = []
  /// Whether there is a disk.
  let hasDisk: Bool
  /// The error that the disk has reported.
  private(set) var error: String?
  /// Whether we have given up waiting for a sync that may still end.
  private(set) var isHung = false
  /// The last stamp that the disk is known to have.
  private(set) var stored: Stamp
  private var inFlight: Stamp?
  /// Whether to store the stamp although the disk has it, for the sake of the time that is left.
  private var isStale = false
  /// When a disk that has not answered counts as failed.
  private(set) var diskDeadline = Instant.distantFuture
  /// When we refuse the writes that wait for the cluster's stamp.
  private(set) var earlyDeadline = Instant.distantFuture

  init(hasDisk: Bool, stored: Stamp) {
    self.hasDisk = hasDisk
    self.stored = stored
  }

  var count: Int { list.count }

  /// Why nothing can be stored now.
  var failure: String? { error ?? (isHung ? PendingWrites.silence : nil) }

  /// Whether any write waits for the cluster's stamp. Those that do came before all others.
  var awaitFirstStamp: Bool { if case .firstStamp = list.first?.state { true } else { false } }

  /// Adds a write that came before the cluster's stamp.
  mutating func add(_ change: Write.Change, _ request: RequestID, at now: Instant) {
    earlyDeadline = min(earlyDeadline, now + PendingWrites.earlyTimeout)
    list.append(Waiting(request: request, state: .firstStamp(change)))
  }

  /// Adds a write that the disk does not have yet. Later ones have greater stamps.
  mutating func add(_ write: StampWithLineage, _ request: RequestID) {
    list.append(Waiting(request: request, state: .disk(write)))
  }

  /// Removes and returns the writes that wait for the cluster's stamp.
  mutating func takeEarly() -> [(change: Write.Change, request: RequestID)] {
    let early = list.compactMap { write in
      if case .firstStamp(let change) = write.state { (change, write.request) } else { nil }
    }
    list.removeFirst(early.count)
    earlyDeadline = .distantFuture
    return early
  }

  // MARK: The disk

  /// How we keep this stamp.
  func durability(of stamp: Stamp) -> Durability {
    hasDisk ? failure == nil && stamp <= stored ? .stored : .storing : .inMemory
  }

  /// Whether to store the latest stamp now: if the disk does not have it, and has nothing else to do.
  mutating func beginStoring(_ latest: Stamp, at now: Instant) -> Bool {
    guard hasDisk, failure == nil, inFlight == nil, latest != stored || isStale else { return false }
    isStale = false
    inFlight = latest
    diskDeadline = now + Settings.diskTimeout
    return true
  }

  mutating func storeAgain() { isStale = true }

  /// The disk has stored the stamp that was on its way.
  /// - Returns: the writes that need not wait any longer, oldest first.
  mutating func finishedStoring() -> [(write: StampWithLineage, request: RequestID)] {
    isHung = false
    guard let stamp = inFlight else { return [] }
    stored = stamp
    inFlight = nil
    diskDeadline = .distantFuture
    let covered = list.prefix { if case .disk(let write) = $0.state { write.stamp <= stamp } else { false } }
    defer { list.removeFirst(covered.count) }
    return stamped(covered)
  }

  /// The disk failed, which is final. Nothing waits any longer.
  /// - Returns: the requests to refuse.
  mutating func failedStoring(_ reason: String) -> [RequestID] {
    error = reason
    isHung = false
    inFlight = nil
    return refuseAll()
  }

  /// The disk has timed out. Nothing waits any longer, and the stamp on its way covers no write that comes later.
  /// - Returns: the requests to refuse.
  mutating func gaveUpWaiting() -> [RequestID] {
    isHung = true
    if inFlight != nil { inFlight = .initial }
    return refuseAll()
  }

  private mutating func refuseAll() -> [RequestID] {
    diskDeadline = .distantFuture
    earlyDeadline = .distantFuture
    defer { list = [] }
    return list.map(\.request)
  }

  /// Abandons the writes that wait for the disk, because nobody may hold their stamps.
  /// - Returns: their requests.
  mutating func abandon() -> [RequestID] {
    // The stamp on its way covers no write that comes from now on.
    if inFlight != nil { inFlight = .initial }
    let requests = stamped(list[...]).map(\.request)
    list.removeLast(requests.count)
    return requests
  }

  private func stamped(
    _ waiting: ArraySlice<Waiting>
  ) -> [(write: StampWithLineage, request: RequestID)] {
    waiting.compactMap { if case .disk(let write) = $0.state { (write, $0.request) } else { nil } }
  }

  /// How long a write waits for the cluster's stamp: longer than a start takes, unless look-ups hang. With more, writes
  /// would take effect after their clients have given up.
  private static let earlyTimeout: Duration = .seconds(4)
  /// The failure reason after that timeout.
  static var silence: String { "no answer for \(Settings.diskTimeout.microseconds / 1_000_000) s" }
}
