// Fails a test whose node keeps its deadline in the past. The loop that runs the node would otherwise never end.

import Testing

struct LivelockDetector {
  private let maximumEvents: Int
  private var lastEventTime: Int64 = 0
  private var eventsAtSameTime = 0
  private(set) var isDetected = false

  /// - Parameter maximumEvents: how many events at one instant count as a livelock.
  init(maximumEvents: Int) { self.maximumEvents = maximumEvents }

  mutating func countEvent(at time: Int64) {
    if time == lastEventTime {
      eventsAtSameTime += 1
    } else {
      lastEventTime = time
      eventsAtSameTime = 0
    }
    if eventsAtSameTime == maximumEvents {
      Issue.record("livelock: a node's deadline does not advance")
      isDetected = true
    }
  }
}
