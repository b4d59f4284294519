// A node inside an application, on real sockets, as far as possible through what the library makes public.

import Logging
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import ServiceLifecycle
import SocketFixtures
import SystemPackage
import TestHelpers
import Testing
import UnumCore

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct NodeTests {
  // MARK: The value

  @Test func `a write on one node is read on the other`() async throws {
    let log = Log()
    let (one, two) = try await TestNode.pair(log: log)
    var updates = two.node.updates.makeAsyncIterator()
    #expect(await updates.next() == .initial)
    let stamp = try await one.node.set(5).stamp
    #expect(stamp == Stamp(generation: 1, value: 5))
    #expect(one.node.current == stamp)
    #expect(await updates.next() == stamp)
    #expect(two.node.current == stamp)
    try await eventually("the reader is told who") { log.contains("info NewVal: 5 Gen: 1 Notifier: n1") }
    try await two.stop()
    #expect(await updates.next() == nil, "the updates end with the node")
    try await one.stop()
  }

  @Test func `a slow reader gets the newest value once, and each reader has its own place`() async throws {
    let one = try await TestNode.start()
    var slow = one.node.updates.makeAsyncIterator()
    var other = one.node.updates.makeAsyncIterator()
    #expect(await slow.next() == .initial)
    for value in 1...100 as ClosedRange<Int64> { try await one.node.set(value) }
    #expect(await slow.next()?.value == 100)
    #expect(await other.next()?.value == 100)
    // This wakes the readers, and is no news.
    try await one.node.notify(one.node.heldStamp, from: "x")
    try await one.stop()
    #expect(await slow.next() == nil)
  }

  @Test func `a reader that is cancelled ends, and the node goes on`() async throws {
    let one = try await TestNode.start()
    let reading = Task { for await _ in one.node.updates {} }
    reading.cancel()
    await reading.value
    #expect(try await one.node.set(1).stamp.value == 1)
    try await one.stop()
  }

  @Test func `many writers each get a generation of their own`() async throws {
    let one = try await TestNode.start()
    let generations = try await withThrowingTaskGroup(of: UInt64.self) { tasks in
      for value in 1...400 as ClosedRange<Int64> { tasks.addTask { try await one.node.set(value).stamp.generation } }
      return try await tasks.reduce(into: []) { $0.append($1) }
    }
    #expect(generations.sorted() == Array(1...400))
    #expect(one.node.current!.generation == 400)
    try await one.stop()
  }

  @Test func `whoever has merged a stamp reads it, even if two bring it at once`() async throws {
    let one = try await TestNode.start()
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      for _ in 0..<4 {
        tasks.addTask {
          for generation in 1...5_000 as ClosedRange<UInt64> {
            try await one.node.notify(Stamp(generation: generation, value: 1))
            try #require(one.node.current!.generation >= generation)
          }
        }
      }
      try await tasks.waitForAll()
    }
    let error = await #expect(throws: StoreError.self) { try await one.node.notify(Stamp(generation: .max, value: 1)) }
    #expect(error?.code == .aboveCeiling)
    try await one.stop()
  }

  @Test func `a write that waits for copies gets a receipt, or an error that says what was written`() async throws {
    let (one, two) = try await TestNode.pair { $0.size = 3 }
    let receipt = try #require(try await one.node.set(5, waitFor: .majority, timeout: .unreached).receipt)
    #expect((receipt.copies, receipt.needed, receipt.members) == (2, 2, 3))
    #expect(two.node.current == receipt.stamp)
    let error = await #expect(throws: StoreError.self) {
      try await one.node.set(6, waitFor: .count(3), timeout: .milliseconds(50))
    }
    let short = try #require(error?.receipt)
    #expect(error?.code == .tooFewCopies)
    #expect(short.needed == 3)
    #expect(one.node.current == short.stamp)
    #expect(short.stamp.value == 6)
    try await two.stop()
    try await one.stop()
  }

  @Test func `a concurrent write ends the wait for copies`() async throws {
    let one = try await TestNode.start()
    let replaced = Task { try await one.node.set(5, waitFor: .count(2), timeout: .unreached) }
    try await eventually("it is written") { one.node.current!.value == 5 }
    try await one.node.notify(Stamp(generation: 1, value: 9))
    let replacedError = await #expect(throws: StoreError.self) { try await replaced.value }
    #expect(replacedError?.code == .overwritten)
    try await one.stop()
  }

  @Test func `without a size there is no majority, and nothing is written`() async throws {
    let one = try await TestNode.start()
    await #expect(throws: StoreError.noSize) { try await one.node.set(5, waitFor: .majority) }
    #expect(one.node.current == .initial)
    try await one.stop()
  }

  // MARK: Members

  @Test func `the events begin with the members, and tell of one that leaves`() async throws {
    let (one, two) = try await TestNode.pair { $0.tuning.leaveTimeout = .unreached }
    var events = one.node.memberEvents.makeAsyncIterator()
    let first = [await events.next(), await events.next()].compactMap {
      if case .changed(let member) = $0 { member.name } else { nil }
    }
    #expect(first.sorted() == ["n1", "n2"])
    try await two.stop()
    var status: MemberStatus?
    while status == nil, let event = await events.next() {
      if case .changed(let member) = event, member.name == "n2", !member.isActive { status = member.status }
    }
    #expect(status == .left)
    try await one.stop()
  }

  @Test func `only a new status, name or incarnation is an event, and so is a member that is gone`() async throws {
    let one = try await TestNode.start()
    let member = try #require(one.node.members.first)
    var busier = member
    var restarted = member
    var suspect = member
    busier.roundTrip = .seconds(1)
    busier.stamp = Stamp(generation: 1, value: 1)
    restarted.incarnation += 1
    suspect.status = .suspect
    #expect(MemberEvent.between([member], and: [busier]) == [])
    for other in [restarted, suspect] { #expect(MemberEvent.between([member], and: [other]) == [.changed(other)]) }
    #expect(MemberEvent.between([member], and: []) == [.forgotten(member.address)])
    try await one.stop()
  }

  // MARK: Start and stop

  @Test func `a node does nothing until it runs, and a write that comes just before waits for that`() async throws {
    let log = Log()
    let node = UnumNode(configuration: .test(name: "n 1"), logger: log.logger)
    #expect(node.readiness == .starting)
    #expect(node.members == [])
    #expect(node.address == nil)
    #expect(log.all == [])
    async let early = node.set(5)
    let group = ServiceGroup(services: [node], logger: Logger(label: "services"))
    async let running: Void = group.run()
    try await node.waitUntilReady()
    #expect(try await early.stamp.value == 5)
    let address = try #require(node.address)
    #expect(
      log.contains(
        "info Unum \(UnumNode.version): \"n 1\" at \(address) (the bound address), UDP \(address), no HTTP, cluster unum, no seeds"
      ))
    await group.triggerGracefulShutdown()
    try await running
    #expect(node.readiness == .leaving)
    #expect(log.all.last == "info Stopped")
    await #expect(throws: StoreError(.notReady, #"Not written: "n 1" is stopping. Use another node."#)) {
      try await node.set(6)
    }
    await #expect(throws: UnumNode.StoppedError.self) { try await node.waitUntilReady() }
    await #expect(throws: StartError.self) { try await node.run() }
    try await Loopback.expectFree(address)
  }

  @Test func `a node without a majority is not ready, and says why`() async throws {
    let one = try await TestNode.start {
      $0.size = 3
      $0.tuning.joinTimeout = .milliseconds(100)
    }
    for await state in one.node.readinessUpdates where state != .starting {
      #expect(state == .unready)
      #expect(one.node.readinessReason.contains("has met 1 of the 2 nodes"))
      let timed = Write.Change.setTimed(1, for: .seconds(60), then: nil)
      let advice: [(Write, [String])] = [
        (Write(.set(1)), ["force"]), (Write(timed), ["force", "then"]), (Write(timed, isForced: true), ["then"]),
        (Write(.setBit(1, to: true)), []),
      ]
      for (write, options) in advice {
        let error = await #expect(throws: StoreError.self) { try await one.node.write(write) }
        #expect(error?.code == .notReady)
        #expect(error?.explanation?.missingOptions == options)
      }
      let message = "Not read: \(one.node.name) has just started, and reaches no other node. Start the other nodes."
      await #expect(throws: StoreError(.notReady, message)) { try await one.node.read() }
      break
    }
    let waiting = Task { try await one.node.waitUntilReady() }
    waiting.cancel()
    await #expect(throws: CancellationError.self) { try await waiting.value }
    let two = try await TestNode.start("n2", joining: one) { $0.size = 3 }
    try await one.node.waitUntilReady()
    try await two.stop()
    try await one.stop()
  }

  @Test func `a port in use is an error for whoever runs the node or waits for it, and names no option`() async throws {
    let first = try await TestNode.start()
    let error = await #expect(throws: StartError.self) { try await TestNode.start { $0.bind = "\(first.address)" } }
    #expect(error?.cause == .portInUse)
    #expect(error?.settings == [.bind])
    #expect(
      error?.description
        == "UDP address \(first.address) is in use by another process; stop it or choose another with the setting bind")
    try await first.stop()
  }

  @Test func `a wrong setting is named before anything is opened`() async throws {
    let cases: [(ConfigurationKey, (inout UnumNode.Configuration) -> Void)] = [
      (.bind, { $0.bind = "localhost" }), (.advertise, { $0.advertise = "0.0.0.0" }), (.seeds, { $0.seeds = ["a b"] }),
      (.notifyPeers, { $0.notifyPeers = ["a:0"] }), (.name, { $0.name = "" }), (.cluster, { $0.cluster = "a\nb" }),
      (.size, { $0.size = 0 }), (.dataDirectory, { $0.dataDirectory = "" }),
    ]
    for (setting, change) in cases {
      let error = await #expect(throws: StartError.self) { try await TestNode.start("n1", change) }
      #expect(error?.cause == .configuration)
      #expect(error?.settings == [setting])
    }
  }

  @Test func `a host name is cut between characters, and never refused`() {
    #expect(
      AgentConfiguration.nodeName(from: "x" + String(repeating: "é", count: 40)) == "x"
        + String(repeating: "é", count: 31))
    #expect(AgentConfiguration.nodeName(from: "") == "unnamed")
    #expect(AgentConfiguration.nodeName(from: "a\nb") == "ab")
  }

  @Test func `a node whose loop hangs gives no sign of life`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let one = try await TestNode.start(on: loops)
    try await one.node.checkLiveness()
    let isFree = NIOLockedValueBox(false)
    let end = await loops.block()
    async let wasFree = { () async throws -> Bool in
      try await one.node.checkLiveness()
      return isFree.withLockedValue { $0 }
    }()
    // Time enough for a check that does not need the hanging loop.
    for _ in 0..<1000 { try await Loopback.group.next().submit {}.get() }
    isFree.withLockedValue { $0 = true }
    end.signal()
    #expect(try await wasFree)
    try await one.stop()
    try await loops.shutdownGracefully()
  }

  // MARK: Keys

  @Test func `keys can be replaced, and keys that open a node are a warning`() async throws {
    let log = Log()
    let key = ClusterKeys.generate()
    let keys = try ClusterKeys(text: key)
    let (one, two) = try await TestNode.pair(log: log) { $0.keys = keys }
    try two.node.replaceKeys(with: ClusterKeys(text: key + "\n" + ClusterKeys.generate()))
    #expect(log.contains("1 more key is accepted"))
    #expect(!log.contains("warning The new keys open"))
    try two.node.replaceKeys(with: ClusterKeys(text: key, mode: .prefer))
    #expect(log.contains("warning The new keys open"))
    try await two.stop()
    try await one.stop()
  }

  @Test func `a node refuses new keys if it has none, or has not started`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let plain = try await TestNode.start()
    #expect(throws: SecretError.self) { try plain.node.replaceKeys(with: keys) }
    try await plain.stop()
    var configuration = UnumNode.Configuration()
    configuration.keys = keys
    let unstarted = UnumNode(configuration: configuration, logger: Log().logger)
    #expect(throws: SecretError.self) { try unstarted.replaceKeys(with: keys) }
  }

  // MARK: Sockets

  @Test func `what unverified peers send is counted, and summed up in the log`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .milliseconds(200) }
    try await Loopback.send([], to: one.address)
    try await Loopback.send(Array("hello".utf8), to: one.address)
    try await Loopback.send([UInt8](repeating: 0, count: Wire.maximumSize + 1), to: one.address)
    try await Loopback.send([UInt8](repeating: 0, count: 5000), to: one.address)
    try await eventually("each is refused") {
      let counters = try #require(one.node.snapshot).counters
      return counters.dropCount(.oversized) == 2 && DropReason.allCases.map(counters.dropCount).reduce(0, +) == 4
    }
    // Each line counts what came since the one before it.
    let loggedCount = {
      log.all.filter { $0.hasPrefix("notice Dropped in the last 0.2 s: ") }
        .flatMap { $0.matches(of: /(\d+) [a-z]{2,}/) }.reduce(0) { $0 + (Int($1.output.1) ?? 0) }
    }
    try await eventually("the log tells of all") { loggedCount() >= 4 }
    try await Loopback.send(Array("hello".utf8), to: one.address)
    try await eventually("and of the next one") { loggedCount() >= 5 }
    #expect(loggedCount() == 5, "of none twice")
    #expect(!log.all.contains("notice Dropped in the last 0.2 s: "), "a line about nothing")
    #expect(one.node.current == .initial)
    try await one.stop()
  }

  @Test func `members learn each other's version, and the port of an application's own server`() async throws {
    let host = TestNetwork.randomHost()
    let port = try TestNetwork.unusedPort(at: host)
    let one = try await TestNode.start {
      $0.bind = "\(host):0"
      $0.httpPort = port
    }
    let two = try await TestNode.start("n2", joining: one)
    try await eventually("they know each other") { two.node.members.count == 2 }
    let members = two.node.members.sorted { $0.name < $1.name }
    #expect(members.map(\.httpPort) == [port, nil])
    #expect(two.node.members.map(\.version) == [UnumNode.version, UnumNode.version])
    try await two.stop()
    try await one.stop()
  }

  @Test func `datagrams and results go out once each, in the order of the core's effects`() async throws {
    let one = try await TestNode.start()
    let agent = try #require(one.node.agent)
    // The system refuses a datagram of this size at once, so the count of refusals shows when each was sent.
    let send = Effect.send([UInt8](repeating: 0, count: 70_000), to: one.address)
    let counts = Collected<UInt64?>()
    let sampleCount: @Sendable () -> Void = { counts.add(agent.datagrams.currentCounts.sendErrors[.messageTooLong]) }
    // The core never hears of this request, so only the result below ends it.
    let request = agent.request(for: AgentState.Client(request: .read) { _ in sampleCount() }) { _ in .timePassed }
    try await agent.loop.submit {
      agent.perform(AgentState.PendingWork(effects: [send, .complete(request, .done(.initial)), send]))
      sampleCount()
    }.get()
    #expect(counts.all == [1, 2])
    try await one.stop()
  }

  @Test func `timers that were cancelled too late do not multiply`() async throws {
    let one = try await TestNode.start { $0.traceMemory = 1 << 24 }
    let two = try await TestNode.start("n2", joining: one)
    try await eventually("they know each other") { one.node.members.count == 2 }
    let (agent, late) = (try #require(one.node.agent), 1000)
    // The loop calls a cancelled timer all the same if it has already taken the timer from its queue.
    let since = try await agent.loop.submit {
      for _ in 0..<late { agent.handleScheduledCallback(eventLoop: agent.loop) }
      return Instant.sinceBoot + .microseconds(1)
    }.get()
    let firings: @Sendable () -> [Instant] = {
      var times: [Instant] = []
      _ = agent.read { $0.recorder }.replay(since: since) { entry, _ in
        if case .timePassed = entry.event { times.append(entry.now.monotonic) }
      }
      return times
    }
    try await eventually("the timer has fired a few times") { firings().count >= 3 }
    // Only the first seconds count, because ordinary firings go on for as long as this test is kept waiting.
    let times = try await agent.loop.submit(firings).get()
    #expect(times.count { $0 < times[0] + .seconds(5) } < late / 2)
    try await two.stop()
    try await one.stop()
  }

  @Test func `a node that loses its socket stays a member`() async throws {
    let (one, two) = try await TestNode.pair()
    try await one.node.agent?.datagrams.currentChannel()?.close()
    try await eventually("it is bound anew, and says so") {
      one.node.metrics.contains { $0.name == "unum_datagram_rebinds_total" && $0.samples[0].value == 1 }
    }
    try await one.node.set(9)
    try await eventually("it is heard again") { two.node.current!.value == 9 }
    try await two.node.set(10)
    try await eventually("and hears") { one.node.current!.value == 10 }
    try await two.stop()
    try await one.stop()
  }

  // MARK: Traces

  private func lines(of node: UnumNode, about: String? = nil) throws -> [String] {
    let trace = try node.trace(last: .seconds(600), about: about)
    #expect(throws: Trace.UnavailableError.busy) { try node.trace(last: .seconds(1), about: nil) }
    let lines = sequence(state: trace) { $0.nextLines() }.joined().map { "\($0.mark) \($0.text)" }
    #expect(trace.finish().isExact)
    return lines
  }

  @Test func `a node reports what it did, and the replay ends in the node's state`() async throws {
    let (one, two) = try await TestNode.pair { $0.traceMemory = 1 << 20 }
    try await one.node.set(5, waitFor: .all, timeout: .unreached)
    let all = try lines(of: one.node)
    #expect(all.contains { $0.hasPrefix("<< request ") && $0.hasSuffix(": set 5") }, "\(all)")
    #expect(all.contains { $0.hasPrefix(">> ") && $0.contains("holds 5 of generation 1") }, "\(all)")
    #expect(all.contains { $0.contains("Member: n2") }, "\(all)")
    let about = try lines(of: one.node, about: "n2")
    #expect(!about.isEmpty)
    #expect(about.allSatisfy { $0.contains("n2") || $0.contains("\(two.address)") })
    #expect(try lines(of: one.node, about: "n").isEmpty, "a part of a name is none")
    #expect(one.node.metrics.filter { $0.name == "unum_replays_total" }.map(\.samples[0].value) == [3, 0])
    try await two.stop()
    try await one.stop()
  }

  @Test func `the writes of a batch are pushed at its end, without waiting for a timer`() async throws {
    let (one, two) = try await TestNode.pair()
    let agent = try #require(one.node.agent)
    // Nothing else runs on the loop meanwhile, so only these writes can change the counts of datagrams.
    let counts = try await agent.loop.submit {
      let sent = { one.node.metrics.filter { $0.name == "unum_datagrams_total" }.flatMap { $0.samples.map(\.value) } }
      var counts = [sent()]
      one.node.batchRequests {
        for value: Int64 in 1...3 { one.node.submit(Write(.set(value)), by: .application) { _ in } }
        counts.append(sent())
      }
      return counts + [sent()]
    }.get()
    #expect(counts[1] == counts[0])
    #expect(counts[2] != counts[1])
    #expect(agent.read(\.openBatches) == 0)
    try await two.stop()
    try await one.stop()
  }
}
