// A node inside an application, on real sockets. The tests use the public API where they can.
//
// `size` is the expected number of nodes, from which a majority follows. The nodes of a pair are named n1 and n2.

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
    #expect(stamp.value == 5)
    #expect(one.node.current == stamp)
    #expect(await updates.next() == stamp)
    #expect(two.node.current == stamp)
    try await eventually("the log names the notifier") {
      log.contains("info NewVal: 5 Gen: \(stamp.generation) Notifier: n1")
    }

    try await two.stop()
    #expect(await updates.next() == nil, "the updates end with the node")
    try await one.stop()
  }

  @Test func `each slow reader gets only the newest value, and only once`() async throws {
    let one = try await TestNode.start()
    var slow = one.node.updates.makeAsyncIterator()
    var other = one.node.updates.makeAsyncIterator()
    #expect(await slow.next() == .initial)

    for value: Int64 in 1...100 { try await one.node.set(value) }
    #expect(await slow.next()?.value == 100)
    #expect(await other.next()?.value == 100)

    // Merging the current stamp wakes the readers, but must not yield an element.
    try await one.node.notify(one.node.heldStamp, from: "x")
    try await one.stop()
    #expect(await slow.next() == nil)
  }

  @Test func `a reader that is cancelled ends, and the node goes on`() async throws {
    let one = try await TestNode.start()
    let reading = Task { for await _ in one.node.updates {} }

    reading.cancel()
    await reading.value

    let written = try await one.node.set(1)
    #expect(written.stamp.value == 1)
    try await one.stop()
  }

  @Test func `many writers each get a generation of their own`() async throws {
    let one = try await TestNode.start()

    let generations = try await withThrowingTaskGroup(of: UInt64.self) { tasks in
      for value: Int64 in 1...400 { tasks.addTask { try await one.node.set(value).stamp.generation } }
      return try await tasks.reduce(into: []) { $0.append($1) }
    }

    #expect(Set(generations).count == 400)
    #expect(one.node.current!.generation == generations.max())
    try await one.stop()
  }

  @Test func `a merged stamp is readable at once, even with concurrent merges`() async throws {
    let one = try await TestNode.start()

    try await withThrowingTaskGroup(of: Void.self) { tasks in
      for _ in 0..<4 {
        tasks.addTask {
          for generation: UInt64 in 1...5_000 {
            try await one.node.notify(Stamp(generation: generation, value: 1))
            try #require(one.node.current!.generation >= generation)
          }
        }
      }
      try await tasks.waitForAll()
    }
    try await one.stop()
  }

  @Test func `a stamp whose generation is above the ceiling is refused`() async throws {
    let one = try await TestNode.start()

    let error = await #expect(throws: StoreError.self) { try await one.node.notify(Stamp(generation: .max, value: 1)) }

    #expect(error?.code == .aboveCeiling)
    try await one.stop()
  }

  @Test func `a write that waits for copies gets a receipt, or an error that says what was written`() async throws {
    let (one, two) = try await TestNode.pair { $0.size = 3 }

    let written = try await one.node.set(5, waitFor: .majority, timeout: .longerThanAnyTest)
    let receipt = try #require(written.receipt)
    #expect(receipt.copies == 2)
    #expect(receipt.needed == 2)
    #expect(receipt.members == 3)
    #expect(two.node.current == receipt.stamp)

    let error = await #expect(throws: StoreError.self) {
      try await one.node.set(6, waitFor: .count(3), timeout: .milliseconds(50))
    }
    let partialReceipt = try #require(error?.receipt)
    #expect(error?.code == .tooFewCopies)
    #expect(partialReceipt.needed == 3)
    #expect(one.node.current == partialReceipt.stamp)
    #expect(partialReceipt.stamp.value == 6)
    try await two.stop()
    try await one.stop()
  }

  @Test func `without a size there is no majority, and nothing is written`() async throws {
    let one = try await TestNode.start()
    await #expect(throws: StoreError.noSize) { try await one.node.set(5, waitFor: .majority) }
    #expect(one.node.current == .initial)
    try await one.stop()
  }

  // MARK: Members

  @Test func `member events begin with the current members, and report one that leaves`() async throws {
    let (one, two) = try await TestNode.pair { $0.tuning.leaveTimeout = .longerThanAnyTest }
    var events = one.node.memberEvents.makeAsyncIterator()
    var initialNames: [String] = []
    for _ in 1...2 {
      if case .changed(let member) = await events.next() { initialNames.append(member.name) }
    }
    #expect(initialNames.sorted() == ["n1", "n2"])

    try await two.stop()

    var status: MemberStatus?
    while status == nil, let event = await events.next() {
      guard case .changed(let member) = event, member.name == "n2" else { continue }
      if !member.isActive { status = member.status }
    }
    #expect(status == .left)
    try await one.stop()
  }

  @Test func `a new status or incarnation and a forgotten member are events, but new statistics are not`() async throws
  {
    let one = try await TestNode.start()
    let member = try #require(one.node.members.first)
    var withNewStatistics = member
    var restarted = member
    var suspect = member
    withNewStatistics.roundTrip = .seconds(1)
    withNewStatistics.stamp = Stamp(generation: 1, value: 1)
    restarted.incarnation += 1
    suspect.status = .suspect

    #expect(MemberEvent.between([member], and: [withNewStatistics]) == [])
    for other in [restarted, suspect] { #expect(MemberEvent.between([member], and: [other]) == [.changed(other)]) }
    #expect(MemberEvent.between([member], and: []) == [.forgotten(member.address)])
    try await one.stop()
  }

  // MARK: Start and stop

  @Test func `a node is idle before it runs, serves while it runs, and refuses calls afterwards`() async throws {
    let log = Log()
    let node = UnumNode(configuration: .test(name: "n 1"), logger: log.logger)
    #expect(node.readiness == .starting)
    #expect(node.members == [])
    #expect(node.address == nil)
    #expect(log.all == [])

    // A write that comes before the start waits for it.
    async let early = node.set(5)
    let group = ServiceGroup(services: [node], logger: Logger(label: "services"))
    async let running: Void = group.run()
    try await node.waitUntilReady()
    #expect(try await early.stamp.value == 5)
    let address = try #require(node.address)
    let banner =
      "info Unum \(UnumNode.version): \"n 1\" at \(address) (the bound address), "
      + "UDP \(address), no HTTP, cluster unum, no seeds"
    #expect(log.contains(banner))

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
    let readiness = await one.node.readinessUpdates.first { $0 != .starting }
    #expect(readiness == .unready)
    #expect(one.node.state.description.contains("has met 1 of the 2 nodes"))

    // Writes and reads are refused. The error lists the options with which a write would have been accepted.
    let timed = Write.Change.setTimed(1, for: .seconds(60), then: nil)
    let cases: [(write: Write, missingOptions: [String])] = [
      (Write(.set(1)), ["force"]),
      (Write(timed), ["force", "then"]),
      (Write(timed, isForced: true), ["then"]),
    ]
    for (write, missingOptions) in cases {
      let error = await #expect(throws: StoreError.self) { try await one.node.write(write) }
      #expect(error?.code == .notReady)
      #expect(error?.explanation?.missingOptions == missingOptions)
    }
    let message = "Not read: \(one.node.name) has just started, and reaches no other node. Start the other nodes."
    await #expect(throws: StoreError(.notReady, message)) { try await one.node.read() }

    // The wait for readiness can be cancelled.
    let waiting = Task { try await one.node.waitUntilReady() }
    waiting.cancel()
    await #expect(throws: CancellationError.self) { try await waiting.value }

    // A second node completes the majority.
    let two = try await TestNode.start("n2", joining: one) { $0.size = 3 }
    try await one.node.waitUntilReady()
    try await two.stop()
    try await one.stop()
  }

  @Test func `a port in use fails the start, and the error names the setting`() async throws {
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
      (.bind, { $0.bind = "localhost" }),
      (.advertise, { $0.advertise = "0.0.0.0" }),
      (.seeds, { $0.seeds = ["a b"] }),
      (.name, { $0.name = "" }),
      (.cluster, { $0.cluster = "a\nb" }),
      (.size, { $0.size = 0 }),
      (.dataDirectory, { $0.dataDirectory = "" }),
      (.trustedNetworks, { $0.trustedNetworks = ["10.0.0.0/33"] }),
    ]

    for (setting, change) in cases {
      let error = await #expect(throws: StartError.self) { try await TestNode.start("n1", change) }
      #expect(error?.cause == .configuration)
      #expect(error?.settings == [setting])
    }
  }

  @Test func `a host name is cut between characters, and never refused`() {
    // An é takes two bytes, so the limit of 64 bytes falls inside the 32nd.
    let longName = "x" + String(repeating: "é", count: 40)
    let truncatedName = "x" + String(repeating: "é", count: 31)

    #expect(AgentConfiguration.nodeName(from: longName) == truncatedName)
    #expect(AgentConfiguration.nodeName(from: "") == "unnamed")
    #expect(AgentConfiguration.nodeName(from: "a\nb") == "ab")
  }

  @Test func `a liveness check does not return while the node's loop is blocked`() async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    let one = try await TestNode.start(on: loops)
    try await one.node.checkLiveness()
    let isUnblocked = NIOLockedValueBox(false)
    let unblock = await loops.block()

    @Sendable func checkReturnsAfterUnblocking() async throws -> Bool {
      try await one.node.checkLiveness()
      return isUnblocked.withLockedValue { $0 }
    }
    async let returnedAfterUnblocking = checkReturnsAfterUnblocking()
    // Give the check enough time to return, in case it bypasses the blocked loop.
    for _ in 0..<1000 { try await Loopback.group.next().submit {}.get() }
    isUnblocked.withLockedValue { $0 = true }
    unblock.signal()

    #expect(try await returnedAfterUnblocking)
    try await one.stop()
    try await loops.shutdownGracefully()
  }

  // MARK: Keys

  @Test func `keys can be replaced, with a warning if the new ones allow plain datagrams`() async throws {
    let log = Log()
    let key = ClusterKeys.generate()
    let keys = try ClusterKeys(text: key)
    let (one, two) = try await TestNode.pair(log: log) { $0.keys = keys }
    let plainDatagramsWarning = "warning The new keys open this node to plain datagrams"

    try two.node.replaceKeys(with: ClusterKeys(text: key + "\n" + ClusterKeys.generate()))
    #expect(log.contains("1 more key is accepted"))
    #expect(!log.contains(plainDatagramsWarning))

    // The mode `prefer` also accepts plain datagrams.
    try two.node.replaceKeys(with: ClusterKeys(text: key, mode: .prefer))
    #expect(log.contains(plainDatagramsWarning))
    try await two.stop()
    try await one.stop()
  }

  @Test func `a node refuses new keys if it has none, or has not started`() async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    let plain = try await TestNode.start()
    #expect(throws: SecretError.self) { try plain.node.replaceKeys(with: keys) }
    try await plain.stop()

    var configuration = UnumNode.Configuration(dataDirectory: nil)
    configuration.keys = keys
    let unstarted = UnumNode(configuration: configuration, logger: Log().logger)
    #expect(throws: SecretError.self) { try unstarted.replaceKeys(with: keys) }
  }

  // MARK: Sockets

  @Test func `invalid datagrams are counted, and summarised in the log`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log) { $0.reportInterval = .milliseconds(200) }

    try await Loopback.send([], to: one.address)
    try await Loopback.send(Array("hello".utf8), to: one.address)
    try await Loopback.send([UInt8](repeating: 0, count: Wire.maximumSize + 1), to: one.address)
    try await Loopback.send([UInt8](repeating: 0, count: 5000), to: one.address)

    try await eventually("each is refused") {
      let counters = try #require(one.node.snapshot).counters
      let total = DropReason.allCases.map(counters.dropCount).reduce(0, +)
      return counters.dropCount(.oversized) == 2 && total == 4
    }

    // Each summary counts the drops since the previous one, by reason.
    let prefix = "notice Messages dropped in the last 0.2 s"
    func loggedCount() -> Int {
      let summaries = log.all.filter { $0.hasPrefix(prefix) }
      // Each match is a count and a reason, such as "2 oversized".
      let reasons = summaries.flatMap { $0.matches(of: /(?<dropped>\d+) [a-z]{2,}/) }
      return reasons.compactMap { Int($0.dropped) }.reduce(0, +)
    }
    try await eventually("the log counts all four") { loggedCount() >= 4 }
    try await Loopback.send(Array("hello".utf8), to: one.address)
    try await eventually("the log counts the fifth") { loggedCount() >= 5 }
    #expect(loggedCount() == 5, "no datagram is counted twice")
    for summary in log.all where summary.hasPrefix(prefix) {
      let hasCount = summary.dropFirst(prefix.count).contains(where: \.isNumber)
      #expect(hasCount, "an empty summary: \(summary)")
    }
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
    let sentCounts = Collected<UInt64?>()
    let recordSentCount: @Sendable () -> Void = {
      sentCounts.add(agent.datagrams.currentCounts.sendErrors[.messageTooLong])
    }
    let client = AgentState.Client(.read) { _ in recordSentCount() }
    // The core gets an unrelated event instead of this request, so only the effect below completes the request.
    agent.request(for: client) { _ in .timePassed }
    let request = try #require(agent.read(\.waiting.keys.first))

    try await agent.loop.submit {
      agent.perform(AgentState.PendingWork(effects: [send, .complete(request, .done(.initial)), send]))
      recordSentCount()
    }.get()

    #expect(sentCounts.all == [1, 2], "one datagram is sent before the result, and one after it")
    try await one.stop()
  }

  @Test func `callbacks of cancelled timers do not start extra timers`() async throws {
    let one = try await TestNode.start()
    let agent = try #require(one.node.agent)
    let staleCallbacks = 1000

    // The loop calls a cancelled timer all the same if it has already taken the timer from its queue.
    let addedTimers = try await agent.loop.submit {
      let before = try timerCount(of: agent.loop)
      for _ in 0..<staleCallbacks { agent.handleScheduledCallback(eventLoop: agent.loop) }
      return try timerCount(of: agent.loop) - before
    }.get()

    // Other tests may add timers to the same loop.
    #expect(addedTimers < staleCallbacks / 2)
    try await one.stop()
  }

  /// NIO shows how many timers a loop has only in the loop's description.
  private func timerCount(of loop: any EventLoop) throws -> Int {
    let match = try #require(String(reflecting: loop).firstMatch(of: /scheduledTasks = \D*(?<count>\d+)/))
    return Int(match.count)!
  }

  @Test func `a node that loses its socket stays a member`() async throws {
    let (one, two) = try await TestNode.pair()

    try await one.node.agent?.datagrams.currentChannel()?.close()
    try await eventually("the socket is bound again") { one.node.metricValues("unum_datagram_rebinds_total") == [1] }

    try await one.node.set(9)
    try await eventually("the node sends again") { two.node.current!.value == 9 }
    try await two.node.set(10)
    try await eventually("the node receives again") { one.node.current!.value == 10 }
    try await two.stop()
    try await one.stop()
  }

  @Test func `the writes of a batch are pushed at its end, without waiting for a timer`() async throws {
    let (one, two) = try await TestNode.pair()
    let agent = try #require(one.node.agent)

    // Nothing else runs on the loop meanwhile, so only these writes can change the counts of datagrams.
    let counts = try await agent.loop.submit {
      let before = one.node.metricValues("unum_datagrams_total")
      var during: [Double] = []
      one.node.batchRequests {
        for value: Int64 in 1...3 { one.node.submit(Write(.set(value)), by: .application) { _ in } }
        during = one.node.metricValues("unum_datagrams_total")
      }
      let after = one.node.metricValues("unum_datagrams_total")
      return (before: before, during: during, after: after)
    }.get()

    #expect(counts.during == counts.before)
    #expect(counts.after != counts.during)
    #expect(agent.read(\.openBatches) == 0)
    try await two.stop()
    try await one.stop()
  }
}
