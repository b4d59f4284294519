// The recorder keeps a node's recent events, so that they can be replayed on a copy of its earlier state.
//
// A recording consists of *segments*: each is a copy of the node, and the events that followed. Old segments are
// dropped to stay within `limit`, which is in bytes.

import Testing

@testable import UnumCore

private let megabyte = 1 << 20

extension EventRecorder {
  /// Records an event as a running node does.
  fileprivate mutating func record(_ event: Event, of fixture: NodeFixture) {
    if needsNewSegment(at: fixture.now.monotonic) { begin(fixture.node, at: fixture.now.monotonic) }
    append(event, at: fixture.now)
  }

  fileprivate func eventCount(since instant: Instant = start) -> Int {
    var count = 0
    _ = replay(since: instant) { _, _ in count += 1 }
    return count
  }
}

struct EventRecorderTests {
  /// Runs a node with a mix of timers, writes, gossip and garbage, and records every event.
  private static func run(seconds: Int, limit: Int = 8 * megabyte) -> (fixture: NodeFixture, recorder: EventRecorder) {
    var fixture = NodeFixture.settled(peers: 4)
    var recorder = EventRecorder(limit: limit)
    func handle(_ event: Event) {
      recorder.record(event, of: fixture)
      _ = fixture.node.handle(event, at: fixture.now)
    }

    let end = fixture.elapsed + .seconds(seconds)
    var livelock = LivelockDetector(maximumEvents: 1_000)
    var step: Int64 = 0
    while fixture.elapsed < end, !livelock.isDetected {
      let untilDeadline = max(fixture.node.nextDeadline - fixture.now.monotonic, .zero)
      fixture.skipTime(min(untilDeadline, .milliseconds(100)))
      livelock.countEvent(at: fixture.time)
      handle(.timePassed)

      step += 1
      if step.isMultiple(of: 7) { handle(.setRequested(step, RequestID(UInt64(step)))) }
      if step.isMultiple(of: 3) {
        let gossip = Peer(2).message(.gossip, digest: fixture.node.context.members.digest)
        handle(.received(Wire.encode(gossip, cluster: NodeFixture.cluster), from: Peer(2).address))
      }
      if step.isMultiple(of: 11) { handle(.received([1, 2, 3], from: Peer(9).address)) }
    }
    return (fixture, recorder)
  }

  @Test func `a replay ends in the node's own state, from wherever it starts`() throws {
    let (fixture, recorder) = Self.run(seconds: 150)
    // A segment lasts a minute. Start in the last segment, in an earlier one, and before the first.
    for seconds in [1, 70, 1000] {
      let since = fixture.now.monotonic - .seconds(seconds)
      var events = 0
      var writes = 0

      let replayed = recorder.replay(since: since) { entry, effects in
        events += 1
        writes += effects.count { if case .complete(_, .done) = $0 { true } else { false } }
        #expect(entry.now.monotonic >= since)
      }

      let replayedNode = try #require(replayed)
      #expect(String(describing: replayedNode) == String(describing: fixture.node))
      #expect(events > 0)
      #expect(writes > 0)
    }
  }

  @Test(arguments: [Write.Change.set(-5), .setBit(3, to: true)], [false, true])
  func `a write is replayed as it was requested`(change: Write.Change, isForced: Bool) {
    let fixture = NodeFixture.settled(peers: 4)
    let write = Event.writeRequested(change, RequestID(7), isForced: isForced)
    var recorder = EventRecorder(limit: megabyte)
    recorder.begin(fixture.node, at: fixture.now.monotonic)
    recorder.append(write, at: fixture.now)
    var replayed: [Event] = []

    _ = recorder.replay(since: fixture.now.monotonic) { entry, _ in replayed.append(entry.event) }

    #expect(replayed == [write])
  }

  /// A replay that could not fail would prove nothing.
  @Test func `a node that handled an unrecorded event differs from its replay`() throws {
    var (fixture, recorder) = Self.run(seconds: 5)
    _ = fixture.node.handle(.setRequested(1, RequestID(1)), at: fixture.now)

    let replayedNode = try #require(recorder.replay(since: fixture.now.monotonic) { _, _ in })

    #expect(String(describing: replayedNode) != String(describing: fixture.node))
  }

  @Test func `a recorder forgets events after ten minutes, or when it is full`() {
    let after12Minutes = Self.run(seconds: 12 * 60).recorder.eventCount()
    let after24Minutes = Self.run(seconds: 24 * 60).recorder.eventCount()
    let withSmallLimit = Self.run(seconds: 12 * 60, limit: 200_000).recorder.eventCount()

    #expect(after12Minutes > 1000)
    // Both hold about the last ten minutes, so the longer run has less than 10 % more events.
    #expect(after24Minutes < after12Minutes * 11 / 10)
    #expect(withSmallLimit > 0)
    #expect(withSmallLimit < after12Minutes / 2)
  }

  @Test func `a recorder with the limit 0 replays nothing`() {
    let (fixture, recorder) = Self.run(seconds: 10, limit: 0)

    let replayedNode = recorder.replay(since: fixture.now.monotonic - .seconds(5)) { _, _ in }

    #expect(replayedNode == nil)
  }

  @Test func `one megabyte holds 8,000 plain writes`() {
    let fixture = NodeFixture.settled(peers: 4)
    var recorder = EventRecorder(limit: megabyte)

    for _ in 0..<8000 { recorder.record(.setRequested(5, RequestID(1)), of: fixture) }

    #expect(recorder.eventCount() == 8000)
  }

  /// A quiet node has about ten events a second, and half of them are datagrams.
  @Test func `one megabyte holds 6,000 events of a quiet node`() {
    var fixture = NodeFixture.settled(peers: 4)
    var recorder = EventRecorder(limit: megabyte)
    let firstEventTime = fixture.now.monotonic
    let datagram = Event.received(Array(repeating: 0, count: 100), from: Peer(9).address)

    for step in 0..<6000 {
      recorder.record(step.isMultiple(of: 2) ? .timePassed : datagram, of: fixture)
      fixture.skipTime(.milliseconds(100))
    }

    #expect(recorder.eventCount(since: firstEventTime) == 6000)
  }

  @Test func `a member list that is large for the limit is not copied at each event`() {
    var fixture = NodeFixture.settled(peers: 4)
    var recorder = EventRecorder(limit: 2000)
    recorder.begin(fixture.node, at: fixture.now.monotonic)
    fixture.skipTime(.microseconds(1))
    recorder.append(.timePassed, at: fixture.now)

    #expect(!recorder.needsNewSegment(at: fixture.now.monotonic))
  }

  @Test func `a large member list counts against the limit, but the previous segment always stays`() {
    var fixture = NodeFixture.preloaded(peers: 200)
    var recorder = EventRecorder(limit: 20_000)
    let start = fixture.now.monotonic

    // Four segments with one event each. `moreFollow` serves only to mark the third segment's event.
    for moreFollow in [false, false, true, false] {
      recorder.begin(fixture.node, at: fixture.now.monotonic)
      recorder.append(.timePassed, at: fixture.now, moreFollow: moreFollow)
      fixture.skipTime(.microseconds(1))
    }
    var recorded: [Bool] = []
    _ = recorder.replay(since: start) { entry, _ in recorded.append(entry.moreFollow) }

    #expect(recorded == [true, false], "only the third and fourth segments are left")
  }

  @Test func `a recorder without memory is off`() {
    #expect(!EventRecorder(limit: 0).isOn)
    #expect(EventRecorder(limit: 1).isOn)
  }
}
