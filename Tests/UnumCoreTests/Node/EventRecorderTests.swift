// A node's recent past, run again.

import Testing

@testable import UnumCore

struct EventRecorderTests {
  /// Plays a bit of everything: members, writes, a death, noise. Each event is recorded as in a running node.
  private static func played(seconds: Int64, limit: Int = 8 << 20) -> (fixture: NodeFixture, recorder: EventRecorder) {
    var (fixture, recorder) = (NodeFixture.settled(peers: 4), EventRecorder(limit: limit))
    func happen(_ event: Event) {
      if recorder.needsNewSegment(at: fixture.now.monotonic) { recorder.begin(fixture.node, at: fixture.now.monotonic) }
      recorder.append(event, at: fixture.now)
      _ = fixture.node.handle(event, at: fixture.now)
    }
    let end = fixture.time + seconds * 1_000_000
    var (step, late) = (Int64(0), 0)
    while fixture.time < end {
      let wait = fixture.node.nextDeadline.microseconds - fixture.time
      late = wait > 0 ? 0 : late + 1
      guard late < 1_000 else {
        Issue.record("the node is busy without end: its deadline does not move on")
        break
      }
      fixture.time += min(max(wait, 0), 100_000)
      happen(.timePassed)
      step += 1
      if step % 7 == 0 { happen(.setRequested(step, RequestID(UInt64(step)))) }
      let message = Peer(2).message(.gossip, digest: fixture.node.context.members.digest)
      if step % 3 == 0 { happen(.received(Wire.encode(message, cluster: NodeFixture.cluster), from: Peer(2).address)) }
      if step % 11 == 0 { happen(.received([1, 2, 3], from: Peer(9).address)) }
    }
    return (fixture, recorder)
  }

  @Test func `a replay ends in the node's own state, from wherever it starts`() throws {
    let (fixture, recorder) = Self.played(seconds: 150)
    for seconds: Int64 in [1, 70, 1000] {
      let since = fixture.now.monotonic - .seconds(seconds)
      var (events, writes) = (0, 0)
      let end = try #require(
        recorder.replay(since: since) { entry, effects in
          #expect(entry.now.monotonic >= since)
          events += 1
          writes += effects.count { if case .complete(_, .done) = $0 { true } else { false } }
        })
      #expect(String(describing: end) == String(describing: fixture.node))
      #expect(events > 0)
      #expect(writes > 0)
    }
  }

  @Test(arguments: [Write.Change.set(-5), .setBit(3, to: true)], [false, true])
  func `a write is replayed as it was requested`(change: Write.Change, isForced: Bool) {
    let fixture = NodeFixture.settled(peers: 4)
    let write = Event.writeRequested(change, RequestID(7), isForced: isForced)
    var recorder = EventRecorder(limit: 1 << 20)
    recorder.begin(fixture.node, at: fixture.now.monotonic)
    recorder.append(write, at: fixture.now)
    var replayed: [Event] = []
    _ = recorder.replay(since: fixture.now.monotonic) { entry, _ in replayed.append(entry.event) }
    #expect(replayed == [write])
  }

  /// A replay that could not fail would prove nothing.
  @Test func `a node that something else changed differs from its replay`() {
    let (played, recorder) = Self.played(seconds: 5)
    var fixture = played
    _ = fixture.node.handle(.setRequested(1, RequestID(1)), at: fixture.now)
    #expect(recorder.replay(since: fixture.now.monotonic) { _, _ in }.map { "\($0)" } != "\(fixture.node)")
  }

  @Test func `a recorder forgets events after ten minutes or when it is full, and keeps none at limit 0`() {
    func events(_ recorder: EventRecorder) -> Int {
      var events = 0
      _ = recorder.replay(since: Instant(microseconds: .min / 2)) { _, _ in events += 1 }
      return events
    }
    let (short, long) = (events(Self.played(seconds: 720).recorder), events(Self.played(seconds: 1440).recorder))
    #expect(short > 1000)
    #expect(long < short * 11 / 10)
    let small = events(Self.played(seconds: 720, limit: 200_000).recorder)
    #expect(small > 0)
    #expect(small < short / 2)
    let (fixture, none) = Self.played(seconds: 10, limit: 0)
    #expect(none.replay(since: fixture.now.monotonic - .seconds(5)) { _, _ in } == nil)
  }

  @Test func `one megabyte holds 8,000 plain writes`() {
    let fixture = NodeFixture.settled(peers: 4)
    var recorder = EventRecorder(limit: 1 << 20)
    let now = fixture.now.monotonic
    for _ in 0..<8000 {
      if recorder.needsNewSegment(at: now) { recorder.begin(fixture.node, at: now) }
      recorder.append(.setRequested(5, RequestID(1)), at: fixture.now)
    }
    var events = 0
    _ = recorder.replay(since: now - .seconds(1)) { _, _ in events += 1 }
    #expect(events == 8000)
  }

  /// A quiet node has some ten events a second, and half of them are datagrams.
  @Test func `one megabyte holds 6,000 events of a quiet node`() {
    var (fixture, recorder) = (NodeFixture.settled(peers: 4), EventRecorder(limit: 1 << 20))
    let start = fixture.now.monotonic
    let datagram = Event.received(Array(repeating: 0, count: 100), from: Peer(9).address)
    for step in 0..<6000 {
      if recorder.needsNewSegment(at: fixture.now.monotonic) { recorder.begin(fixture.node, at: fixture.now.monotonic) }
      recorder.append(step.isMultiple(of: 2) ? .timePassed : datagram, at: fixture.now)
      fixture.time += 100_000
    }
    var events = 0
    _ = recorder.replay(since: start) { _, _ in events += 1 }
    #expect(events == 6000)
  }

  @Test func `a member list that is large for the limit is not copied at each event`() {
    var (fixture, recorder) = (NodeFixture.settled(peers: 4), EventRecorder(limit: 2000))
    recorder.begin(fixture.node, at: fixture.now.monotonic)
    fixture.time += 1
    recorder.append(.timePassed, at: fixture.now)
    #expect(!recorder.needsNewSegment(at: fixture.now.monotonic))
  }

  @Test func `a large member list counts against the limit, but the previous segment always stays`() {
    var (fixture, recorder) = (NodeFixture.preloaded(peers: 200), EventRecorder(limit: 20_000))
    let start = fixture.now.monotonic
    for moreFollow in [false, false, true, false] {
      recorder.begin(fixture.node, at: fixture.now.monotonic)
      recorder.append(.timePassed, at: fixture.now, moreFollow: moreFollow)
      fixture.time += 1
    }
    var recorded: [Bool] = []
    _ = recorder.replay(since: start) { entry, _ in recorded.append(entry.moreFollow) }
    #expect(recorded == [true, false])
  }

  @Test func `a recorder without memory is off`() {
    #expect(!EventRecorder(limit: 0).isOn)
    #expect(EventRecorder(limit: 1).isOn)
  }
}
