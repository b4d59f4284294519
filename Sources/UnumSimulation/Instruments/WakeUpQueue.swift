// The hosts' deadlines. A deadline moves with nearly every event, so queueing each new one and skipping the stale ones
// would fill the event queue with five times as many entries as there are datagrams.

internal import UnumCore

/// A heap of the times at which to wake each host. It tracks each host's place, so moving one takes no search.
struct WakeUpQueue {
  /// The wake-up time of each host, in microseconds.
  private var times: [Int64] = []
  /// The hosts, as a binary heap ordered by `times`.
  private var heap: [Int] = []
  /// The index of each host in `heap`.
  private var heapIndices: [Int] = []

  /// The earliest host and its time; nil without hosts.
  var first: (host: Int, time: Instant)? {
    heap.first.map { ($0, Instant(microseconds: times[$0])) }
  }

  /// Adds a host without a deadline.
  mutating func addHost() {
    let host = times.count
    heapIndices.append(heap.count)
    heap.append(host)
    times.append(Instant.distantFuture.microseconds)
  }

  func time(of host: Int) -> Instant { Instant(microseconds: times[host]) }

  mutating func set(_ host: Int, to time: Instant) {
    let old = times[host]
    times[host] = time.microseconds
    if time.microseconds < old { siftUp(from: heapIndices[host]) } else { siftDown(from: heapIndices[host]) }
  }

  private func isBefore(_ left: Int, _ right: Int) -> Bool { (times[left], left) < (times[right], right) }

  private mutating func swap(_ left: Int, _ right: Int) {
    heap.swapAt(left, right)
    heapIndices[heap[left]] = left
    heapIndices[heap[right]] = right
  }

  private mutating func siftUp(from start: Int) {
    var index = start
    while index > 0 {
      let parent = (index - 1) / 2
      guard isBefore(heap[index], heap[parent]) else { return }
      swap(index, parent)
      index = parent
    }
  }

  private mutating func siftDown(from start: Int) {
    var index = start
    while true {
      let leftChild = 2 * index + 1
      let rightChild = leftChild + 1
      var earliest = index
      if leftChild < heap.count, isBefore(heap[leftChild], heap[earliest]) { earliest = leftChild }
      if rightChild < heap.count, isBefore(heap[rightChild], heap[earliest]) { earliest = rightChild }
      guard earliest != index else { return }
      swap(index, earliest)
      index = earliest
    }
  }
}
