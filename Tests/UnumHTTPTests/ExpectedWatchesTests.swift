// When an expected watch counts as running.
//
// An operator names the watches that a node should have, and the node raises an alarm for each that is not running. A
// slot number identifies one open stream.

import Testing
import Unum
import UnumCore

@testable import UnumHTTP

struct ExpectedWatchesTests {
  private let start = Instant(microseconds: 1)
  private let streamWithHeartbeats = ExpectedWatches.Stream(name: "site", promisesHeartbeats: true)
  private let missingHeartbeats = #"the watch "site" is connected to n1, but its heartbeats do not arrive"#

  @Test func `a watch counts as running for 45 seconds after each heartbeat, even if it reconnects`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    watches.heartbeatReceived(from: "site", saying: .unstated, at: start)
    watches.streamEnded(inSlot: 1)
    watches.streamOpened(streamWithHeartbeats, inSlot: 2)

    #expect(watches.alarm(of: "n1", at: start + .seconds(44)) == nil)
    #expect(watches.alarm(of: "n1", at: start + .seconds(45))?.detail == missingHeartbeats)

    watches.heartbeatReceived(from: "site", saying: .unstated, at: start + .seconds(60))
    #expect(watches.alarm(of: "n1", at: start + .seconds(60 + 44)) == nil)
  }

  @Test func `a heartbeat counts only for its own name, and only with a stream`() {
    var watches = ExpectedWatches(names: ["site", "other"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    watches.heartbeatReceived(from: "other", saying: .unstated, at: start)

    let expected = #"the watch "other" is not connected to n1; "# + missingHeartbeats
    #expect(watches.alarm(of: "n1", at: start)?.detail == expected)
  }

  @Test func `a watch has applied what its last heartbeat says, but only while it is connected`() {
    let stamp = Stamp(generation: 7, value: 1)
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    #expect(watches.appliedStamps == [nil])

    watches.heartbeatReceived(from: "site", saying: .applied(stamp), at: start)
    #expect(watches.appliedStamps == [stamp])

    watches.streamEnded(inSlot: 1)
    #expect(watches.appliedStamps == [nil])
  }

  @Test func `nobody waits for a watch whose heartbeats name no stamp`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)

    watches.heartbeatReceived(from: "site", saying: .unstated, at: start)

    #expect(watches.appliedStamps == [])
  }

  @Test func `the next watch with a name does not inherit what the last one has said`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    watches.heartbeatReceived(from: "site", saying: .unstated, at: start)

    watches.streamEnded(inSlot: 1)
    watches.streamOpened(streamWithHeartbeats, inSlot: 2)

    #expect(watches.appliedStamps == [nil])
  }

  @Test func `nobody waits for a plain stream, but it hides no watch with its name`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(ExpectedWatches.Stream(name: "site", promisesHeartbeats: false), inSlot: 1)
    #expect(watches.appliedStamps == [])

    watches.streamOpened(streamWithHeartbeats, inSlot: 2)
    #expect(watches.appliedStamps == [nil])
  }

  @Test func `a stream that promises no heartbeats counts as running while it is open`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    watches.streamOpened(.init(name: "site", promisesHeartbeats: false), inSlot: 2)
    #expect(watches.alarm(of: "n1", at: start + .seconds(3600)) == nil)

    watches.streamEnded(inSlot: 2)
    #expect(watches.alarm(of: "n1", at: start + .seconds(3600))?.detail == missingHeartbeats)
  }

  @Test func `a silent watch that nobody expects raises no alarm`() {
    var watches = ExpectedWatches(names: [])
    watches.streamOpened(streamWithHeartbeats, inSlot: 1)
    #expect(watches.alarm(of: "n1", at: start) == nil)
  }
}
