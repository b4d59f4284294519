// In a partition of a large cluster a node suspects thousands of members, so scanning all suspicions on each event
// would be too slow.
//
// We keep two sorted arrays: one to find a suspicion by address, and one to find the next that is due. An insertion
// moves entries, but that takes microseconds even with thousands, as in the member list. Rejected: a heap with an index
// into it, which needs three times the code.

/// Suspicions by address, and by the time of their next review.
struct SuspicionTable: Sendable {
  private struct Timer: Sendable {
    let time: Instant
    let address: Address
  }

  private var list: [Suspicion] = []
  /// Sorted with the latest first, so that expired timers are removed cheaply from the end.
  private var timers: [Timer] = []

  var isEmpty: Bool { list.isEmpty }

  /// When the first review is due.
  var deadline: Instant { timers.last?.time ?? .distantFuture }

  /// The suspicion of this member. Setting it adds, replaces or removes the suspicion.
  subscript(address: Address) -> Suspicion? {
    get { index(of: address).map { list[$0] } }
    set {
      let existingIndex = index(of: address)
      if let existingIndex {
        let oldTimer = Timer(time: list[existingIndex].nextReviewAt, address: address)
        timers.remove(at: insertionIndex(of: oldTimer))
      }
      guard let newValue else {
        if let existingIndex { list.remove(at: existingIndex) }
        return
      }
      if let existingIndex {
        list[existingIndex] = newValue
      } else {
        list.insert(newValue, at: insertionIndex(of: address))
      }
      let timer = Timer(time: newValue.nextReviewAt, address: address)
      timers.insert(timer, at: insertionIndex(of: timer))
    }
  }

  /// The suspicions whose review is due, the earliest first.
  func due(at now: Instant) -> [Suspicion] {
    timers.reversed().prefix { $0.time <= now }.compactMap { self[$0.address] }
  }

  private func index(of address: Address) -> Int? {
    let index = insertionIndex(of: address)
    guard index < list.count, list[index].address == address else { return nil }
    return index
  }

  private func insertionIndex(of address: Address) -> Int {
    BinarySearch.first(below: list.count) { list[$0].address >= address }
  }

  private func insertionIndex(of timer: Timer) -> Int {
    BinarySearch.first(below: timers.count) { (timers[$0].time, timers[$0].address) <= (timer.time, timer.address) }
  }
}
