// What a watch reports, in virtual time.
//
// A node is connected if it is `.ready`, and cut off if it is `.cutOff`. Generation 0 is an initial value, which may
// differ between nodes. A watch warns once a problem has lasted 2 s. It is *ahead* once the connected nodes have been
// behind it for 5 s.

import Testing

@testable import UnumClient

private let a = try! Endpoint("a")
private let b = try! Endpoint("b")
private let nodes = [a, b]
/// Stands for any warning that no connected node answers, whatever its causes.
private let cutOffWarning = ValueWatch.Event.warning(.cutOff([]))

struct WatchStateMachineTests {
  /// Drives the state machine of a watch with two nodes, `a` and `b`.
  private struct Watcher {
    var machine: WatchStateMachine
    var now = ContinuousClock.now

    /// - Parameter lastSeen: the stamp that the client has seen before the watch begins.
    init(lastSeen: Stamp? = nil, retriesAtStart: Bool = false) {
      // A client that has seen a stamp also knows its cluster's name.
      let cluster = lastSeen == nil ? nil : "one"
      let last = lastSeen.map { [now] in ReceivedStamp(stamp: $0, receivedAt: now) }
      machine = WatchStateMachine(cluster: cluster, last: last, retriesAtStart: retriesAtStart, at: now)
      _ = machine.update(nodes, at: now)
    }

    /// Opens a stream from a node, and receives its first value.
    mutating func open(
      _ node: Endpoint, generation: UInt64, state: Readiness = .ready, cluster: String = "one", value: Int64 = 5
    ) throws {
      try receiveHead(from: node, state: state, cluster: cluster)
      try receiveValue(from: node, generation: generation, value: value)
    }

    /// Ends a node's stream, and returns whether the watch reopens it at once.
    @discardableResult
    mutating func end(_ node: Endpoint) -> Bool { machine.streamEnded(from: node, with: nil) }

    mutating func fail(_ node: Endpoint, with cause: NodeError.Cause, at step: NodeError.Step = .response) {
      var failure = NodeError(node, cause)
      failure.step = step
      _ = machine.streamEnded(from: node, with: failure)
    }

    mutating func receiveHead(from node: Endpoint, state: Readiness = .ready, cluster: String = "one") throws {
      try machine.partReceived(.head(NodeHeaders(state: state, cluster: cluster)), from: node)
    }

    mutating func receiveValue(from node: Endpoint, generation: UInt64, value: Int64) throws {
      try receiveEvent("value", data: #"{"generation":\#(generation),"value":\#(value)}"#, from: node)
    }

    /// Tells the watch of a stamp that its client has got from a request.
    mutating func resume(from stamp: Stamp) { machine.resume(from: ReceivedStamp(stamp: stamp, receivedAt: now)) }

    /// Returns whether the watch takes the answer.
    mutating func receiveAnswerOfVoters(_ agreed: Stamp, about doubted: Stamp) -> Bool {
      machine.votersAnswered(agreed, about: doubted, at: now)
    }

    var asksVoters: Bool { !machine.nodesToAskVoters(at: now).isEmpty }

    mutating func receiveState(_ state: String, from node: Endpoint) throws {
      try receiveEvent("state", data: #"{"state":"\#(state)"}"#, from: node)
    }

    mutating func receiveHeartbeat(from node: Endpoint) throws { try machine.partReceived(.line(":"), from: node) }

    private mutating func receiveEvent(_ name: String, data: String, from node: Endpoint) throws {
      try receiveHeartbeat(from: node)
      for line in ["event: \(name)", "data: \(data)", ""] {
        try machine.partReceived(.line(line), from: node)
      }
    }

    /// Advances the time, and returns all events that the watch reports until then.
    mutating func events(forSeconds seconds: Int = 0) throws -> [ValueWatch.Event] {
      var events: [ValueWatch.Event] = []
      for second in 0...seconds {
        if second > 0 { now += .seconds(1) }
        for node in nodes { try receiveHeartbeat(from: node) }
        while let event = try machine.nextEvent(at: now) { events.append(event) }
      }
      return events.map { event in
        guard case .warning(.cutOff) = event else { return event }
        return cutOffWarning
      }
    }

    /// The events of a time that outlasts the delays before a watch warns.
    mutating func settledEvents() throws -> [ValueWatch.Event] { try events(forSeconds: 9) }
  }

  private func stamp(_ generation: UInt64) -> Stamp { Stamp(generation: generation, value: 5) }

  private func expectOnlyOutageWarning(in events: [ValueWatch.Event], sourceLocation: SourceLocation = #_sourceLocation)
  {
    #expect(events.count == 1, sourceLocation: sourceLocation)
    #expect(events.description.contains("no node answers"), sourceLocation: sourceLocation)
  }

  @Test func `before the first write, a watch reports the initial value of its first address`() throws {
    var watcher = Watcher(lastSeen: Stamp(generation: 0, value: 42))
    try watcher.open(b, generation: 0)
    try watcher.receiveValue(from: b, generation: 0, value: 42)
    #expect(try watcher.events() == [])

    try watcher.open(a, generation: 0)
    #expect(try watcher.settledEvents() == [.value(stamp(0))])

    try watcher.open(b, generation: 1)
    #expect(try watcher.events() == [.value(stamp(1))])
  }

  @Test(arguments: [
    (present: Readiness.cutOff, head: NodeHeaders(state: .ready, cluster: "one"), isBetter: true),
    (present: .unready, head: NodeHeaders(state: .ready, cluster: "one"), isBetter: true),
    (present: .ready, head: NodeHeaders(state: .ready, cluster: "one"), isBetter: false),
    (present: .unready, head: NodeHeaders(state: .cutOff, cluster: "one"), isBetter: false),
    (present: .cutOff, head: NodeHeaders(state: .ready, cluster: "two"), isBetter: false),
  ])
  func `a second stream is better only if it alone leads to a connected node of the cluster`(
    present: Readiness, head: NodeHeaders, isBetter: Bool
  ) throws {
    var watcher = Watcher(lastSeen: stamp(1))

    try watcher.open(a, generation: 1, state: present)

    #expect(watcher.machine.isBetter(head, at: a) == isBetter)
  }

  @Test func `reopening a stream reports no initial value, neither its own nor another node's`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 0)
    try watcher.open(b, generation: 0)
    try watcher.receiveValue(from: b, generation: 0, value: 42)
    #expect(try watcher.settledEvents() == [.value(stamp(0))])

    try watcher.receiveHead(from: a)
    #expect(try watcher.events() == [])

    try watcher.receiveValue(from: a, generation: 0, value: 5)
    #expect(try watcher.events() == [])
  }

  @Test func `only a greater stamp of a ready node is reported`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 2)
    try watcher.open(b, generation: 9, state: .unready)
    #expect(try watcher.settledEvents() == [.value(stamp(2))])

    try watcher.open(b, generation: 1)
    #expect(try watcher.settledEvents() == [])

    try watcher.open(b, generation: 3, state: .cutOff)
    #expect(try watcher.settledEvents() == [])

    watcher.end(a)
    #expect(try watcher.settledEvents() == [.value(stamp(3)), cutOffWarning])
  }

  @Test func `a node that is cut off does not win by responding first`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 9, state: .cutOff)
    #expect(try watcher.events(forSeconds: 1) == [])

    try watcher.open(b, generation: 2)
    #expect(try watcher.settledEvents() == [.value(stamp(2))])
  }

  @Test func `a watch begins with an unready node's value at once, and then warns`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 3, state: .unready, value: 1)
    watcher.fail(b, with: .nobodyListens)

    #expect(try watcher.events() == [.value(Stamp(generation: 3, value: 1))])
    #expect(try watcher.settledEvents() == [cutOffWarning])
  }

  @Test func `an unready node does not win by responding first`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 9, state: .unready, value: 1)
    #expect(try watcher.events(forSeconds: 1) == [])

    try watcher.open(b, generation: 2, value: 0)
    #expect(try watcher.settledEvents() == [.value(Stamp(generation: 2, value: 0))])
  }

  @Test func `an address that hangs delays an unready node's value by two seconds`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 3, state: .unready, value: 1)

    #expect(try watcher.events(forSeconds: 1) == [])
    #expect(try watcher.events(forSeconds: 1).first == .value(Stamp(generation: 3, value: 1)))
  }

  @Test func `a watch does not begin with an unready node's stamp if its client has seen a later one`() throws {
    var watcher = Watcher(lastSeen: Stamp(generation: 7, value: 1))
    try watcher.open(a, generation: 3, state: .unready, value: 0)
    watcher.fail(b, with: .nobodyListens)

    #expect(try watcher.settledEvents() == [.value(Stamp(generation: 7, value: 1)), cutOffWarning])
  }

  @Test func `without a connected node, a watch takes a newer write from an unready one, but no initial value`() throws
  {
    var watcher = Watcher()
    try watcher.open(a, generation: 0)
    #expect(try watcher.events() == [.value(stamp(0))])

    try watcher.open(a, generation: 0, state: .unready, value: 42)
    #expect(try watcher.events(forSeconds: 100) == [cutOffWarning])

    try watcher.open(b, generation: 1, state: .cutOff)
    try watcher.open(a, generation: 2, state: .unready)
    // The warning comes again, because it has a new cause: `b` is cut off.
    #expect(try watcher.events() == [.value(stamp(2)), cutOffWarning])
  }

  @Test func `what a node held before it was ready does not count as a ready node's value`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 0, state: .unready)
    // The machine throws to end the stream, so that a new stream brings the ready node's value.
    #expect(throws: NodeError.self) { try watcher.receiveState("ready", from: a) }
    let reopensAtOnce = watcher.end(a)
    #expect(reopensAtOnce)
    #expect(try watcher.events() == [])
  }

  @Test(arguments: [0, 1] as [UInt64])
  func `a watch keeps its stamp above the connected nodes, and warns after five seconds`(generation: UInt64) throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: generation)
    #expect(try watcher.events(forSeconds: 4) == [.value(stamp(7))])
    #expect(try watcher.events(forSeconds: 1) == [.warning(.behind(stamp(generation)))])

    try watcher.open(b, generation: 2)
    #expect(try watcher.events(forSeconds: 600) == [])

    try watcher.open(b, generation: 8)
    #expect(try watcher.events() == [.value(stamp(8)), .recovered])
  }

  @Test(arguments: [Readiness.cutOff, .unready])
  func `a watch keeps its stamp above a node that is not connected`(state: Readiness) throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: 1, state: state)
    #expect(try watcher.events(forSeconds: 60) == [.value(stamp(7)), cutOffWarning])
  }

  @Test func `a watch that is ahead moves forward on a cut-off node, and stays ahead`() throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: 1)
    try watcher.open(b, generation: 8, state: .cutOff)
    #expect(try watcher.events(forSeconds: 4) == [.value(stamp(7))])
    #expect(try watcher.events(forSeconds: 1) == [.value(stamp(8)), .warning(.behind(stamp(1)))])

    try watcher.receiveValue(from: b, generation: 9, value: 5)
    #expect(try watcher.events() == [.value(stamp(9))])
    #expect(try watcher.settledEvents() == [])
  }

  private let timed = Stamp(generation: 7, value: 1, timer: Stamp.Timer(duration: .seconds(30), then: 0))
  private let timersEnd = Stamp(generation: 8, value: 0)

  @Test func `a watch that is ahead ends its timer, counted from when its client got the stamp`() throws {
    var watcher = Watcher(lastSeen: timed)
    watcher.now += .seconds(10)
    try watcher.open(a, generation: 0)

    #expect(try watcher.events(forSeconds: 19) == [.value(timed), .warning(.behind(stamp(0)))])
    #expect(try watcher.events(forSeconds: 1) == [.value(timersEnd)])
    #expect(try watcher.settledEvents() == [])
  }

  @Test func `a watch ends the timer of its client's later write, although the nodes were behind before`() throws {
    var watcher = Watcher(lastSeen: stamp(6))
    try watcher.open(a, generation: 0)
    _ = try watcher.settledEvents()

    watcher.resume(from: timed)

    #expect(try watcher.events(forSeconds: 29) == [])
    #expect(try watcher.events(forSeconds: 1) == [.value(timersEnd)])
  }

  @Test func `a watch that no node serves ends no timer, because the write may have been prolonged`() throws {
    var watcher = Watcher(lastSeen: timed)
    try watcher.open(a, generation: 0)
    _ = try watcher.settledEvents()

    for node in nodes { watcher.end(node) }

    expectOnlyOutageWarning(in: try watcher.events(forSeconds: 60))
  }

  @Test func `a watch asks the voters only while connected nodes stay behind with a written stamp`() throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: 0)
    try watcher.open(b, generation: 1, state: .cutOff)
    _ = try watcher.settledEvents()
    #expect(!watcher.asksVoters)

    try watcher.open(a, generation: 1)
    #expect(watcher.machine.nodesToAskVoters(at: watcher.now).map(\.name) == [a.name])

    try watcher.open(a, generation: 7)
    _ = try watcher.events()
    watcher.resume(from: stamp(8))
    _ = try watcher.events(forSeconds: 1)
    #expect(!watcher.asksVoters, "the client's write may still be on its way to the stream")
  }

  @Test func `a watch takes the voters' lower stamp, and follows their writes`() throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: 1)
    _ = try watcher.settledEvents()

    let isTaken = watcher.receiveAnswerOfVoters(stamp(1), about: stamp(7))
    #expect(isTaken)
    #expect(try watcher.events() == [.value(stamp(1)), .recovered])

    try watcher.open(a, generation: 2)
    #expect(try watcher.events() == [.value(stamp(2))])
  }

  @Test(arguments: [(0, 7), (7, 7), (1, 6)] as [(UInt64, UInt64)])
  func `the voters' answer changes nothing if it is unwritten, the same, or about an earlier stamp`(
    agreed: UInt64, doubted: UInt64
  ) throws {
    var watcher = Watcher(lastSeen: stamp(7))
    try watcher.open(a, generation: 1)
    _ = try watcher.settledEvents()

    let isTaken = watcher.receiveAnswerOfVoters(stamp(agreed), about: stamp(doubted))

    #expect(!isTaken)
    #expect(try watcher.settledEvents() == [])
  }

  /// What a node offers a watch.
  private struct Offer {
    let state: Readiness
    let stamp: Stamp

    static let stamps = [
      Stamp(generation: 1, value: 0), Stamp(generation: 2, value: 1), Stamp(generation: 3, value: 0),
      Stamp(generation: 4, value: 1),
    ]
    static let all = [Readiness.ready, .cutOff, .unready].flatMap { state in
      stamps.map { Offer(state: state, stamp: $0) }
    }
    static let allPairs = all.flatMap { first in
      all.map { second in [first, second] }
    }
  }

  @Test func `whatever two nodes offer, a watch never goes back, and misses no connected node's stamp`() throws {
    let shown = Stamp(generation: 2, value: 1)
    for offers in Offer.allPairs {
      var watcher = Watcher()
      try watcher.open(a, generation: shown.generation, value: shown.value)
      #expect(try watcher.events() == [.value(shown)])

      for (node, offer) in zip(nodes, offers) {
        try watcher.open(node, generation: offer.stamp.generation, state: offer.state, value: offer.stamp.value)
      }
      var last = shown
      for case .value(let stamp) in try watcher.settledEvents() {
        #expect(stamp > last, "\(offers)")
        last = stamp
      }

      #expect(offers.allSatisfy { $0.state != .ready || $0.stamp <= last }, "\(offers)")
    }
  }

  @Test func `the five seconds before the warning restart after a time without a connected node`() throws {
    var watcher = Watcher(lastSeen: stamp(7))
    for state in [Readiness.ready, .cutOff, .ready] {
      try watcher.open(a, generation: 1, state: state)
      #expect(try !watcher.events(forSeconds: 4).contains(.warning(.behind(stamp(1)))))
    }
  }

  @Test func `the warning that no connected node answers names each address with its cause`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 1, state: .cutOff)
    watcher.fail(b, with: .nobodyListens)
    #expect(try watcher.events() == [.value(stamp(1))])

    let event = try watcher.machine.nextEvent(at: watcher.now + WatchStateMachine.warningDelay)

    #expect(String(describing: event).contains("a:8080 is cut off from the majority. Nobody listens at b:8080"))
  }

  @Test func `a new stream ends a warning only after its first value`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 1, state: .cutOff)
    #expect(try watcher.settledEvents() == [.value(stamp(1)), cutOffWarning])

    try watcher.receiveHead(from: b)
    #expect(try watcher.events() == [])

    try watcher.receiveValue(from: b, generation: 2, value: 5)
    #expect(try watcher.events() == [.value(stamp(2)), .recovered])
  }

  @Test func `each episode of trouble has one warning, and a short one has none`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 1)
    #expect(try watcher.events() == [.value(stamp(1))])
    let episodes: [(seconds: Int, during: [ValueWatch.Event], after: [ValueWatch.Event])] = [
      (seconds: 9, during: [cutOffWarning], after: [.recovered]),
      (seconds: 1, during: [], after: []),
      (seconds: 9, during: [cutOffWarning], after: [.recovered]),
    ]

    for episode in episodes {
      try watcher.receiveState("cut_off", from: a)
      #expect(try watcher.events(forSeconds: episode.seconds) == episode.during)
      try watcher.receiveState("ready", from: a)
      #expect(try watcher.events() == episode.after)
    }

    for node in nodes { watcher.end(node) }
    expectOnlyOutageWarning(in: try watcher.settledEvents())
  }

  @Test func `a new cause is reported, although the watch has warned already`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 1)
    #expect(try watcher.events() == [.value(stamp(1))])
    // Causes that differ only in a number count as the same, and each is reported once.
    let failures: [(cause: NodeError.Cause, warningCount: Int)] = [
      (.silence(.seconds(5)), 1),
      (.silence(.seconds(7)), 0),
      (.certificate(.expired), 1),
      (.silence(.seconds(5)), 0),
    ]

    for (cause, warningCount) in failures {
      for node in nodes { watcher.fail(node, with: cause) }
      #expect(try watcher.settledEvents().count == warningCount, "\(cause)")
    }
  }

  @Test func `the first address decides on the cluster, even if it is slower`() throws {
    var watcher = Watcher()
    try watcher.open(b, generation: 9, cluster: "two")
    #expect(try watcher.events() == [])

    try watcher.open(a, generation: 1)
    #expect(try watcher.settledEvents() == [.value(stamp(1)), .warning(.otherCluster(address: "b:8080"))])
  }

  @Test func `until its first value, a watch chooses its cluster anew`() throws {
    var watcher = Watcher(retriesAtStart: true)
    let denial = NodeRefusal(status: 403, body: "", head: NodeHeaders(state: .ready, cluster: "one"))
    watcher.fail(a, with: .refused(denial))
    try watcher.open(b, generation: 9, cluster: "two")
    let warnings = try watcher.settledEvents()
    #expect(warnings.count == 1)
    #expect(warnings.description.contains("b:8080 does not belong to the cluster one, but to two"))

    watcher.fail(a, with: .nobodyListens)
    #expect(try watcher.events() == [.value(stamp(9)), .recovered])

    try watcher.open(a, generation: 10)
    #expect(try watcher.settledEvents() == [.warning(.otherCluster(address: "a:8080"))])
  }

  @Test func `after its first value a watch does not give up, even if every node refuses the token`() throws {
    var watcher = Watcher()
    try watcher.open(a, generation: 1)
    #expect(try watcher.events() == [.value(stamp(1))])

    let refusal = NodeRefusal(status: 401, body: "", head: NodeHeaders(state: .ready, cluster: "one"))
    watcher.fail(a, with: .refused(refusal))
    watcher.end(b)
    #expect(try watcher.events() == [], "the other node may come back, and take the token")
    watcher.fail(b, with: .refused(refusal))
    #expect(try watcher.events(forSeconds: 150).count == 1, "it warns, and waits for a new token")
    #expect(try watcher.events(forSeconds: 600) == [])
  }

  @Test func `a handshake gets twice the time after each timeout, until the node responds`() throws {
    var watcher = Watcher()
    for seconds in [15, 30, 60, 120, 120] {
      // The shorter timeout of the TCP connection does not change the time for a handshake.
      watcher.fail(a, with: .silence(.seconds(2)), at: .connection)
      #expect(watcher.machine.backoff(of: a).handshakeTime == .seconds(seconds))
      watcher.fail(a, with: .silence(.seconds(seconds)), at: .handshake)
    }
    #expect(watcher.machine.backoff(of: b).handshakeTime == .seconds(15))

    try watcher.open(a, generation: 1)
    #expect(watcher.machine.backoff(of: a).handshakeTime == .seconds(15))
  }

  @Test func `retries are spread around one second`() {
    let pauses = (0..<1000).map { _ in WatchBackoff.pause() }

    let shortest = pauses.min()!
    let longest = pauses.max()!
    #expect(shortest >= .milliseconds(500))
    #expect(shortest <= .milliseconds(600))
    #expect(longest >= .milliseconds(1400))
    #expect(longest <= .milliseconds(1500))
  }

  @Test func `a watch gives up if no address responds at the start`() throws {
    var watcher = Watcher()
    watcher.end(a)
    #expect(try watcher.settledEvents() == [])

    watcher.end(b)
    #expect(throws: StoreError.self) { try watcher.events() }
  }

  @Test func `a watch that retries at its start warns at once`() throws {
    var watcher = Watcher(retriesAtStart: true)
    for node in nodes { watcher.end(node) }
    expectOnlyOutageWarning(in: try watcher.events())
    #expect(try watcher.events(forSeconds: 60) == [])

    try watcher.open(b, generation: 3)
    #expect(try watcher.events() == [.value(stamp(3)), .recovered])
  }

  @Test func `a stream that trails the client's writes counts as behind only when it stops advancing`() throws {
    var watcher = Watcher()
    for generation: UInt64 in 1...30 {
      try watcher.open(a, generation: generation)
      // The client has just written the next generation.
      watcher.resume(from: stamp(generation + 1))
      let events = try watcher.events(forSeconds: 1)
      #expect(!events.description.contains("behind"))
    }

    #expect(try watcher.settledEvents() == [.warning(.behind(stamp(30)))])
  }
}
