// The pending events of a simulation, earliest first. Deadlines, which move all the time, are in `WakeUpQueue`.
//
// The queue is not generic: debug builds would look its type up at each step, which costs a fifth of a trial's time.

internal import UnumCore

/// Events at given times. Those of one instant come out in the order in which they were added.
struct EventQueue {
  private struct Entry {
    var time: Int64
    var order: UInt64
    var slot: Int

    static func < (left: Entry, right: Entry) -> Bool { (left.time, left.order) < (right.time, right.order) }
  }

  /// A binary heap of small entries, which point into `slots` so that events need not move.
  private var heap: [Entry] = []
  private var slots: [QueuedEvent?] = []
  private var freeSlots: [Int] = []
  private var addedCount: UInt64 = 0

  /// When the next event is due; the distant future if there is none.
  var nextTime: Instant {
    guard let earliest = heap.first else { return .distantFuture }
    return Instant(microseconds: earliest.time)
  }

  mutating func add(_ event: QueuedEvent, at time: Instant) {
    let slot: Int
    if let freeSlot = freeSlots.popLast() {
      slot = freeSlot
      slots[slot] = event
    } else {
      slot = slots.count
      slots.append(event)
    }
    addedCount += 1
    heap.append(Entry(time: time.microseconds, order: addedCount, slot: slot))
    siftUp(from: heap.count - 1)
  }

  mutating func take() -> QueuedEvent? {
    guard let first = heap.first else { return nil }
    let last = heap.removeLast()
    if !heap.isEmpty {
      heap[0] = last
      siftDown(from: 0)
    }
    freeSlots.append(first.slot)
    return slots[first.slot].take()
  }

  private mutating func siftUp(from start: Int) {
    var index = start
    while index > 0 {
      let parent = (index - 1) / 2
      guard heap[index] < heap[parent] else { return }
      heap.swapAt(index, parent)
      index = parent
    }
  }

  private mutating func siftDown(from start: Int) {
    var index = start
    while true {
      let leftChild = 2 * index + 1
      let rightChild = leftChild + 1
      var earliest = index
      if leftChild < heap.count, heap[leftChild] < heap[earliest] { earliest = leftChild }
      if rightChild < heap.count, heap[rightChild] < heap[earliest] { earliest = rightChild }
      guard earliest != index else { return }
      heap.swapAt(index, earliest)
      index = earliest
    }
  }
}
