// What a watch reports, in made-up time.

import Testing

@testable import UnumClient

struct WatchStateMachineTests {
  private struct Watcher {
    let nodes: [Endpoint]
    var view: WatchStateMachine
    var now = ContinuousClock.now
    var hasHeartbeats = true

    init(floor: Stamp? = nil, retriesAtStart: Bool = false) throws {
      nodes = [try Endpoint("a"), try Endpoint("b")]
      view = WatchStateMachine(cluster: floor.map { _ in "one" }, last: floor, retriesAtStart: retriesAtStart, at: now)
      _ = view.update(nodes, at: now)
    }

    mutating func end(_ place: Int, with failure: NodeError?) -> Bool {
      view.streamEnded(from: nodes[place], with: failure)
    }

    var backoff: WatchBackoff { view.backoff(of: nodes[0]) }

    mutating func fail(_ cause: NodeError.Cause) { _ = end(0, with: NodeError(nodes[0], cause)) }

    mutating func open(
      _ place: Int, _ generation: UInt64, _ state: Readiness = .ready, cluster: String = "one", value: Int64 = 5
    ) throws {
      try view.partReceived(.head(NodeHeaders(state: state, cluster: cluster)), from: nodes[place])
      try send(place, "value", #"{"generation":\#(generation),"value":\#(value)}"#)
    }

    mutating func send(_ place: Int, _ name: String, _ data: String) throws {
      for line in [":", "event: \(name)", "data: \(data)", ""] {
        try view.partReceived(.line(line), from: nodes[place])
      }
    }

    /// All events of the next seconds.
    mutating func events(for seconds: Int = 0) throws -> [ValueWatch.Event] {
      var events: [ValueWatch.Event] = []
      for second in 0...seconds {
        if second > 0 { now += .seconds(1) }
        for node in nodes where hasHeartbeats { try view.partReceived(.line(":"), from: node) }
        while let event = try view.nextEvent(at: now) { events.append(event) }
      }
      return events
    }
  }

  private func stamp(_ generation: UInt64) -> Stamp { Stamp(generation: generation, value: 5) }

  @Test func `until somebody writes, the first address decides, whatever others or the client have`() throws {
    var watcher = try Watcher(floor: Stamp(generation: 0, value: 42))
    try watcher.open(1, 0)
    try watcher.send(1, "value", #"{"generation":0,"value":42}"#)
    #expect(try watcher.events() == [])
    try watcher.open(0, 0)
    #expect(try watcher.events(for: 9) == [.value(stamp(0))])
    try watcher.open(1, 1)
    #expect(try watcher.events() == [.value(stamp(1))])
  }

  @Test func `a node counts while its stream is reopened, until that fails`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 2)
    try watcher.open(1, 9, .alone)
    #expect(try watcher.events(for: 9) == [.value(stamp(2))])
    watcher.view.willReopen(watcher.nodes[0])
    let isDue = watcher.end(0, with: nil)
    #expect(try watcher.events(for: 9) == [] && isDue)
    watcher.fail(.silence(.seconds(2)))
    #expect(try watcher.events() == [.value(stamp(9))])
  }

  @Test func `a reopened stream neither repeats its initial value nor gives way to another`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 0)
    try watcher.open(1, 0)
    try watcher.send(1, "value", #"{"generation":0,"value":42}"#)
    #expect(try watcher.events(for: 9) == [.value(stamp(0))])
    watcher.view.willReopen(watcher.nodes[0])
    _ = watcher.end(0, with: nil)
    try watcher.view.partReceived(.head(NodeHeaders(state: .ready, cluster: "one")), from: watcher.nodes[0])
    #expect(try watcher.events() == [])
    try watcher.send(0, "value", #"{"generation":0,"value":5}"#)
    #expect(try watcher.events() == [])
  }

  @Test func `only a greater stamp of a ready node is reported`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 2)
    try watcher.open(1, 9, .unready)
    #expect(try watcher.events(for: 9) == [.value(stamp(2))])
    try watcher.open(1, 1)
    #expect(try watcher.events(for: 9) == [])
    try watcher.open(1, 3, .alone)
    #expect(try watcher.events(for: 9) == [])
    _ = watcher.end(0, with: nil)
    #expect(try watcher.events(for: 9) == [.value(stamp(3)), .warning(.cutOff)])
  }

  @Test func `a node that is cut off does not win by responding first`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 9, .alone)
    #expect(try watcher.events(for: 1) == [])
    try watcher.open(1, 2)
    #expect(try watcher.events(for: 9) == [.value(stamp(2))])
  }

  @Test func `it begins with an unready node's value a minute after that has come`() throws {
    var watcher = try Watcher()
    #expect(try watcher.events(for: 100) == [])
    try watcher.open(0, 3, .unready)
    #expect(try watcher.events(for: 59) == [.warning(.cutOff)])
    #expect(try watcher.events(for: 1) == [.value(stamp(3))])
  }

  @Test func `a proxy that cuts the stream does not prolong the minute`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 3, .unready)
    #expect(try watcher.events(for: 30) == [.warning(.cutOff)])
    _ = watcher.end(0, with: nil)
    #expect(try watcher.events(for: 1) == [])
    try watcher.open(0, 3, .unready)
    #expect(try watcher.events(for: 29).last == .value(stamp(3)))
  }

  @Test func `without a connected node it moves forward on an unready one, but only to a write`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 0)
    #expect(try watcher.events() == [.value(stamp(0))])
    try watcher.open(0, 0, .unready, value: 42)
    #expect(try watcher.events(for: 100) == [.warning(.cutOff)])
    try watcher.open(1, 1, .alone)
    try watcher.open(0, 2, .unready)
    #expect(try watcher.events() == [.value(stamp(2))])
  }

  @Test func `what a node held before it was ready does not count as a ready node's value`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 0, .unready)
    #expect(throws: NodeError.self) { try watcher.send(0, "state", #"{"state":"ready"}"#) }
    let isDue = watcher.end(0, with: nil)
    #expect(try isDue && watcher.events() == [])
  }

  @Test(arguments: [0, 1] as [UInt64]) func `it goes back after five seconds, and warns first`(to: UInt64) throws {
    var watcher = try Watcher(floor: stamp(7))
    try watcher.open(0, to)
    #expect(try watcher.events(for: 4) == [.warning(.behind(stamp(to)))])
    #expect(try watcher.events(for: 1) == [.value(stamp(to)), .recovered])
    try watcher.open(1, 2)
    #expect(try watcher.events(for: 9) == [.value(stamp(2))])
  }

  @Test(arguments: [Readiness.alone, .unready])
  func `it never goes back to a stamp reported by a node that is not connected`(state: Readiness) throws {
    var watcher = try Watcher(floor: stamp(7))
    try watcher.open(0, 1, state)
    #expect(try watcher.events(for: 60) == [.warning(.cutOff)])
  }

  @Test(arguments: [Readiness.alone, .unready])
  func `it does not go back while any node holds its stamp`(state: Readiness) throws {
    var watcher = try Watcher(floor: stamp(7))
    try watcher.open(0, 1)
    try watcher.open(1, 7, state)
    #expect(try watcher.events(for: 60) == [.warning(.behind(stamp(1)))])
    _ = watcher.end(1, with: nil)
    #expect(try watcher.events(for: 4) == [])
    #expect(try watcher.events(for: 1) == [.value(stamp(1)), .recovered])
  }

  @Test func `a later stamp on a cut-off node keeps it from going back only if the value is the same`() throws {
    var watcher = try Watcher(floor: stamp(7))
    try watcher.open(0, 1)
    try watcher.open(1, 8, .alone)
    #expect(try watcher.events(for: 60) == [.warning(.behind(stamp(1)))])
    try watcher.open(1, 9, .alone, value: 0)
    #expect(try watcher.events(for: 5) == [.value(stamp(1)), .recovered])
  }

  /// What a node offers a watch.
  private struct Offer {
    let state: Readiness
    let stamp: Stamp

    static let all = [Readiness.ready, .alone, .unready].flatMap { state in
      [(1, 0), (2, 1), (3, 0), (4, 1)].map { Offer(state: state, stamp: Stamp(generation: $0, value: $1)) }
    }
  }

  @Test func `whatever two nodes offer, it ends on a value that one of them holds`() throws {
    let shown = Stamp(generation: 2, value: 1)
    let pairs = Offer.all.flatMap { first in Offer.all.map { [first, $0] } }
    // Only a connected node can take a watch back.
    for offers in pairs where offers.contains(where: { $0.state == .ready || $0.stamp >= shown }) {
      var watcher = try Watcher()
      try watcher.open(0, shown.generation, value: shown.value)
      #expect(try watcher.events() == [.value(shown)])
      for (place, offer) in offers.enumerated() {
        try watcher.open(place, offer.stamp.generation, offer.state, value: offer.stamp.value)
      }
      _ = try watcher.events(for: 5)
      #expect(offers.contains { $0.stamp.value == watcher.view.lastStamp?.value }, "\(offers)")
    }
  }

  @Test func `it does not go back to the last report of a node that hangs`() throws {
    var watcher = try Watcher(floor: stamp(7))
    try watcher.open(0, 1)
    #expect(try watcher.events(for: 1) == [])
    watcher.hasHeartbeats = false
    #expect(try watcher.events(for: 8) == [.warning(.behind(stamp(1)))])
  }

  @Test func `a cut-off node's heartbeat does not vouch for a node that hangs`() throws {
    var watcher = try Watcher(floor: stamp(7))
    watcher.hasHeartbeats = false
    try watcher.open(0, 1)
    try watcher.open(1, 1, .alone)
    #expect(try watcher.events(for: 4) == [.warning(.behind(stamp(1)))])
    try watcher.view.partReceived(.line(":"), from: watcher.nodes[1])
    #expect(try watcher.events(for: 4) == [])
  }

  @Test func `the five seconds begin anew after a time without a connected node`() throws {
    var watcher = try Watcher(floor: stamp(7))
    for state in [Readiness.ready, .alone, .ready] {
      try watcher.open(0, 1, state)
      #expect(try !watcher.events(for: 4).contains(.value(stamp(1))))
    }
  }

  @Test func `a new stream ends a warning only after its first value`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 1, .alone)
    #expect(try watcher.events(for: 9) == [.value(stamp(1)), .warning(.cutOff)])
    try watcher.view.partReceived(.head(NodeHeaders(state: .ready, cluster: "one")), from: watcher.nodes[1])
    #expect(try watcher.events() == [])
    try watcher.send(1, "value", #"{"generation":2,"value":5}"#)
    #expect(try watcher.events() == [.value(stamp(2)), .recovered])
  }

  @Test func `each episode of trouble has one warning, and a short one has none`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 1)
    #expect(try watcher.events() == [.value(stamp(1))])
    for (seconds, events) in [(9, [ValueWatch.Event.warning(.cutOff)]), (1, []), (9, [.warning(.cutOff)])] {
      try watcher.send(0, "state", #"{"state":"alone"}"#)
      #expect(try watcher.events(for: seconds) == events)
      try watcher.send(0, "state", #"{"state":"ready"}"#)
      #expect(try watcher.events() == (events.isEmpty ? [] : [.recovered]))
    }
    for place in 0...1 { _ = watcher.end(place, with: nil) }
    #expect(try watcher.events(for: 9).map { "\($0)".contains("no node answers") } == [true])
  }

  @Test func `a new cause is reported, although the watch has warned already`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 1)
    #expect(try watcher.events() == [.value(stamp(1))])
    let causes: [NodeError.Cause] = [
      .silence(.seconds(5)), .silence(.seconds(7)), .broken("its certificate has expired"), .silence(.seconds(5)),
    ]
    let warnings = try causes.map { cause in
      for place in 0...1 { _ = watcher.end(place, with: NodeError(watcher.nodes[place], cause)) }
      return try watcher.events(for: 9).count
    }
    #expect(warnings == [1, 0, 1, 0])
  }

  @Test func `the first address decides on the cluster, even if it is slower`() throws {
    var watcher = try Watcher()
    try watcher.open(1, 9, cluster: "two")
    #expect(try watcher.events() == [])
    try watcher.open(0, 1)
    #expect(try watcher.events(for: 9) == [.value(stamp(1)), .warning(.otherCluster(address: "b:8080"))])
  }

  @Test func `later it does not give up, even if every node refuses the token`() throws {
    var watcher = try Watcher()
    try watcher.open(0, 1)
    #expect(try watcher.events() == [.value(stamp(1))])
    let refusal = NodeRefusal(status: 401, body: "", head: NodeHeaders(state: .ready, cluster: "one"))
    _ = watcher.end(0, with: NodeError(try Endpoint("a"), .refused(refusal)))
    _ = watcher.end(1, with: nil)
    #expect(try watcher.events() == [], "the other node may come back, and take the token")
    _ = watcher.end(1, with: NodeError(try Endpoint("b"), .refused(refusal)))
    #expect(try watcher.events(for: 150).count == 1, "it warns, and waits for a new token")
    #expect(try watcher.events(for: 600) == [])
  }

  @Test func `a handshake gets twice the time after each timeout, until the node responds`() throws {
    var watcher = try Watcher()
    for seconds in [15, 30, 60, 120, 120] {
      // A timeout of TCP says nothing about handshakes.
      watcher.fail(.silence(.seconds(2)))
      #expect(watcher.backoff.handshakeTime == .seconds(seconds))
      watcher.fail(.silence(.seconds(seconds)))
    }
    #expect(watcher.view.backoff(of: watcher.nodes[1]).handshakeTime == .seconds(15))
    try watcher.open(0, 1)
    #expect(watcher.backoff.handshakeTime == .seconds(15))
  }

  @Test func `retries are spread around one second`() {
    let pauses = (0..<1000).map { _ in WatchBackoff.pause() }.sorted()
    #expect((Duration.milliseconds(500)...Duration.milliseconds(600)).contains(pauses[0]))
    #expect((Duration.milliseconds(1400)...Duration.milliseconds(1500)).contains(pauses[999]))
  }

  @Test func `it gives up if no address responds at the start`() throws {
    var watcher = try Watcher()
    _ = watcher.end(0, with: nil)
    #expect(try watcher.events(for: 9) == [])
    _ = watcher.end(1, with: nil)
    #expect(throws: StoreError.self) { try watcher.events() }
  }

  @Test func `a watch that retries at its start warns at once`() throws {
    var watcher = try Watcher(retriesAtStart: true)
    for place in 0...1 { _ = watcher.end(place, with: nil) }
    #expect(try watcher.events().map { "\($0)".contains("no node answers") } == [true])
    #expect(try watcher.events(for: 60) == [])
    try watcher.open(1, 3)
    #expect(try watcher.events() == [.value(stamp(3)), .recovered])
  }

  @Test func `a client that keeps writing is not taken for one whose write is lost`() throws {
    var watcher = try Watcher()
    for generation in 1...30 as ClosedRange<UInt64> {
      try watcher.open(0, generation)
      watcher.view.resume(from: stamp(generation + 1))
      #expect(try !watcher.events(for: 1).contains { "\($0)".contains("behind") })
    }
    watcher.view.resume(from: stamp(31))
    #expect(try watcher.events(for: 9) == [.warning(.behind(stamp(30))), .value(stamp(30)), .recovered])
  }
}
