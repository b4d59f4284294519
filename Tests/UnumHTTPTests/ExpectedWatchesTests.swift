// When an expected watch counts as running.

import Testing
import Unum
import UnumCore

@testable import UnumHTTP

struct ExpectedWatchesTests {
  private let start = Instant(microseconds: 1)
  private let promising = ExpectedWatches.Stream(name: "site", promisesHeartbeats: true)
  private let silence = #"the watch "site" is connected to n1, but its heartbeats do not arrive"#

  @Test func `a watch counts for 45 seconds after each heartbeat, however often it reconnects`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(promising, inSlot: 1)
    watches.heartbeatReceived(from: "site", at: start)
    watches.streamEnded(inSlot: 1)
    watches.streamOpened(promising, inSlot: 2)
    #expect(watches.alarm(of: "n1", at: start + .seconds(44)) == nil)
    #expect(watches.alarm(of: "n1", at: start + .seconds(45))?.detail == silence)
    watches.heartbeatReceived(from: "site", at: start + .seconds(60))
    #expect(watches.alarm(of: "n1", at: start + .seconds(104)) == nil)
  }

  @Test func `a heartbeat counts only for its own name, and only with a stream`() {
    var watches = ExpectedWatches(names: ["site", "other"])
    watches.streamOpened(promising, inSlot: 1)
    watches.heartbeatReceived(from: "other", at: start)
    #expect(watches.alarm(of: "n1", at: start)?.detail == #"the watch "other" is not connected to n1; \#(silence)"#)
  }

  @Test func `a stream without a promise counts while it is open`() {
    var watches = ExpectedWatches(names: ["site"])
    watches.streamOpened(promising, inSlot: 1)
    watches.streamOpened(.init(name: "site", promisesHeartbeats: false), inSlot: 2)
    #expect(watches.alarm(of: "n1", at: start + .seconds(3600)) == nil)
    watches.streamEnded(inSlot: 2)
    #expect(watches.alarm(of: "n1", at: start + .seconds(3600))?.detail == silence)
  }

  @Test func `a silent watch that nobody expects raises no alarm`() {
    var watches = ExpectedWatches(names: [])
    watches.streamOpened(promising, inSlot: 1)
    #expect(watches.alarm(of: "n1", at: start) == nil)
  }
}
