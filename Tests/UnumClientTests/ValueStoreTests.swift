// The contract of `ValueStore`. The same tests run against a node, and against a client of that node.

import Foundation
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers
import Testing
import UnumClient
import UnumCore
import UnumHTTP

@testable import Unum

@Suite(.ownThreads, .timeLimit(.minutes(20))) final class ValueStoreTests: Sendable {
  enum Kind: CaseIterable { case node, client }

  private let directory = FileManager.default.temporaryDirectory.appendingPathComponent("unum-\(UUID().uuidString)")
    .path

  deinit { try? FileManager.default.removeItem(atPath: directory) }

  /// Runs a test with a store, and with the node behind that store. Only a node named `voter` can vote.
  private func withStore(
    _ kind: Kind, name: String = "voter", hasVoters: Bool = false, joining seed: UnumNode? = nil,
    on loops: any EventLoopGroup = MultiThreadedEventLoopGroup.singleton, isReady: Bool = true,
    at address: String? = nil, _ test: (any ValueStore, UnumNode) async throws -> Void
  ) async throws {
    var settings = UnumNode.Configuration.test(name: name, joining: seed)
    settings.voters = hasVoters ? ["voter"] : []
    settings.dataDirectory = settings.voters.contains(name) ? directory : nil
    if !isReady {
      // With a size, a node stays unready until it meets its seed. The timeout only ends the reads that wait for that.
      settings.size = 2
      settings.tuning.joinTimeout = .seconds(1)
    }

    let node = UnumNode(configuration: settings, eventLoopGroup: loops, logger: Log().logger)
    let server = UnumServer(node: node, configuration: .init(address: address ?? settings.bind))
    let running = Task { try await server.run() }
    defer { running.cancel() }
    if isReady { try await node.waitUntilReady() } else { try await node.waitUntilStarted() }
    if hasVoters { try await eventually("the voter responds") { (try? await node.readLinearizable()) != nil } }

    let serverAddress = try #require(server.address)
    let client = try client("\(serverAddress)")
    switch kind {
    case .node:
      try await test(node, node)
    case .client:
      let following = Task { await client.run() }
      defer { following.cancel() }
      try await test(client, node)
    }

    running.cancel()
    try await running.value
  }

  /// Runs a test with the store of a follower whose loop is blocked, so that no request reaches the voter or times out.
  private func withStuckStore(_ kind: Kind, _ test: (any ValueStore, UnumNode) async throws -> Void) async throws {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    try await withStore(.node, hasVoters: true) { _, voter in
      try await withStore(kind, name: "follower", hasVoters: true, joining: voter, on: loops) { store, follower in
        let unblock = await loops.block()
        defer { unblock.signal() }
        try await test(store, follower)
      }
    }
    try await loops.shutdownGracefully()
  }

  /// Cancels a call once the node has its request, and returns the call's error.
  private func error(whenCancelledAt node: UnumNode, _ call: @escaping @Sendable () async throws -> Void) async throws
    -> StoreError?
  {
    let results = Collected<Result<Void, any Error>>()
    let task = Task { try await call() }
    // Collect the result instead of awaiting it, so that a call that ignores cancellation fails the test in time.
    Task { results.add(await task.result) }
    let agent = try #require(node.agent)
    try await eventually("the request waits") { agent.read { !$0.waiting.isEmpty } }
    task.cancel()
    let result = try await waitFor("the call ends") { results.all.first }
    return #expect(throws: StoreError.self) { try result.get() }
  }

  private func expectError(
    _ code: StoreError.Code, sourceLocation: SourceLocation = #_sourceLocation, from call: () async throws -> some Any
  ) async {
    let error = await #expect(throws: StoreError.self, sourceLocation: sourceLocation) { _ = try await call() }
    #expect(error?.code == code, sourceLocation: sourceLocation)
  }

  // MARK: Reading and writing

  private func expectReadsWritesAndWatches(_ store: some ValueStore) async throws {
    #expect(try await store.read() == .initial)
    #expect(try await store.firstWatched() == .initial)
    try await eventually("it knows the value") { store.current == .initial }

    let written = try await store.set(5)
    #expect(store.current == written.stamp)
    #expect(written == WriteResult(stamp: Stamp(generation: written.stamp.generation, value: 5)))
    #expect(try await store.read() == written.stamp)

    var stamps = store.watch().makeAsyncIterator()
    #expect(try await stamps.next() == written.stamp)
    let next = try await store.set(6).stamp
    #expect(try await stamps.next() == next)

    await expectError(.noVoters) { try await store.add(1) }
    await expectError(.noVoters) { try await store.setBit(0, to: true) }
    #expect(try await store.read() == next)
    await expectError(.noVoters) { try await store.set(7, ifCurrent: .initial) }
  }

  @Test(arguments: Kind.allCases, [Stamp.initial, Stamp(generation: 1, value: 0)])
  func `the watch of a store that is not ready begins with the cluster's value`(kind: Kind, seedStamp: Stamp)
    async throws
  {
    let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    try await withStore(.node, on: loops) { _, seed in
      try await seed.notify(seedStamp)
      let unblock = await loops.block()
      defer { unblock.signal() }
      try await withStore(kind, name: "newcomer", joining: seed, isReady: false) { store, node in
        @Sendable func watchOnce() async throws -> (stamp: Stamp?, nodeHadValue: Bool) {
          let stamp = try await store.firstWatched()
          return (stamp: stamp, nodeHadValue: node.current != nil)
        }
        async let watching = watchOnce()
        // This read waits for the join timeout, so the watch has begun before the seed responds.
        await #expect(throws: StoreError.self) { try await node.read() }
        #expect(store.current == nil)

        unblock.signal()

        let first = try await watching
        #expect(first.stamp == seedStamp)
        #expect(first.nodeHadValue)
      }
    }
    try await loops.shutdownGracefully()
  }

  @Test(arguments: Kind.allCases)
  func `a store reads, writes and watches`(kind: Kind) async throws {
    try await withStore(kind) { store, _ in try await expectReadsWritesAndWatches(store) }
  }

  /// `Embedding.md` shows these lines, and a system test compares them with the article.
  @Test func `a cluster of one node can serve as the store in an application's tests`() async throws {
    let logger = Log().logger
    let store = UnumNode(configuration: .init(size: 1, bind: "127.0.0.1:0", dataDirectory: nil), logger: logger)
    async let _ = store.run()
    try await store.waitUntilReady()
    try await expectReadsWritesAndWatches(store)
  }

  @Test func `a node does not know the value before it has read its disk`() {
    let configuration = UnumNode.Configuration(dataDirectory: directory)
    #expect(UnumNode(configuration: configuration, logger: Log().logger).current == nil)
  }

  @Test func `a node and its client give the same status`() async throws {
    try await withStore(.client) { store, node in
      try await store.set(5)
      let fromNode = try await node.status()
      #expect(fromNode.isHealthy)
      #expect(fromNode.node.origin == "written here")

      let client = try #require(store as? ClusterClient)
      let fromClient = try await client.status()
      #expect(fromClient == fromNode)
    }
  }

  /// What an application does first after its cluster has started over.
  enum Use: CaseIterable { case read, write, watch, current }

  @Test(arguments: Kind.allCases, Use.allCases)
  func `requests follow a cluster that starts over, and no store brings an old value back`(kind: Kind, use: Use)
    async throws
  {
    let address = try TestNetwork.unusedAddress()
    let client = try client(address)
    var lost = Stamp.initial
    try await withStore(.node, at: address) { _, node in
      let store: any ValueStore = kind == .node ? node : client
      // The first cluster's generation is a day ahead of the clock, so the second cluster's writes stay below it.
      let microsecondsInDay: UInt64 = 86_400_000_000
      try await node.notify(Stamp(generation: node.set(1).stamp.generation + microsecondsInDay, value: 1))
      lost = try await store.set(1).stamp
    }
    await #expect(throws: StoreError.self, "no node runs") { try await client.read() }

    // A new node starts at the same address, with a lower generation than the client has seen.
    try await withStore(.node, at: address) { _, node in
      let store: any ValueStore = kind == .node ? node : client
      var expected = try await node.set(0).stamp
      // A client's watches keep the lost stamp. The new node has never had it.
      let watched = kind == .client ? lost : expected
      switch use {
      case .read: #expect(try await store.read() == expected)
      case .write: expected = try await store.set(0).stamp
      case .watch: #expect(try await store.firstWatched() == watched)
      case .current:
        async let _ = client.run()
        try await eventually("the store has a value") { store.current == watched }
      }
      #expect(try await store.read() == expected)
      #expect(node.current == expected)
      if kind == .client { #expect(try await client.firstWatched() == lost) }
    }
  }

  @Test(arguments: Kind.allCases)
  func `an error says whether the value was written`(kind: Kind) async throws {
    try await withStore(kind) { store, node in
      await expectError(.invalid) { try await store.setBit(64, to: true) }
      await expectError(.noSize) { try await store.set(5, waitFor: .majority) }
      await expectError(.noVoters) { try await store.readLinearizable() }
      #expect(node.current == .initial)

      await expectError(.tooFewCopies) { try await store.set(5, waitFor: .count(2), timeout: .milliseconds(1)) }
      let stamp = try await store.read()
      #expect(stamp.value == 5)
    }
  }

  /// A shortfall is a way in which an applied write did less than was asked.
  @Test(arguments: Kind.allCases)
  func `a write that gets too few copies reports that shortfall`(kind: Kind) async throws {
    try await withStore(kind) { store, _ in
      let error = await #expect(throws: StoreError.self) {
        try await store.set(1, waitFor: .count(2), timeout: .milliseconds(1))
      }
      #expect(error?.shortfalls == [.tooFewCopies])
    }
  }

  enum Setter: CaseIterable { case plain, timed }

  @Test(arguments: Kind.allCases, Setter.allCases)
  func `each setter can force its write on a node that waits for the others`(kind: Kind, setter: Setter) async throws {
    try await withStore(kind, isReady: false) { store, node in
      await expectError(.notReady) { try await store.set(1) }

      let written =
        switch setter {
        case .plain: try await store.set(1, force: true)
        case .timed: try await store.set(1, for: .seconds(3600), then: 0, force: true)
        }

      #expect(written.stamp.value == 1)
      #expect(node.current == written.stamp)
    }
  }

  @Test(arguments: Kind.allCases)
  func `with voters a store sets a single bit, and a stamp says which bits are on`(kind: Kind) async throws {
    try await withStore(kind, hasVoters: true) { store, _ in
      let written = try await store.setBit(63, to: true)

      // The initial value, 42, has the bits 1, 3 and 5. Bits -1 and 64 are out of range, and count as off.
      let bitsOn = (-1...64).filter { written.stamp.isOn(bit: $0) }
      #expect(bitsOn == [1, 3, 5, 63])
    }
  }

  @Test(arguments: Kind.allCases)
  func `with voters a forced write counts by one, like any other`(kind: Kind) async throws {
    try await withStore(kind, hasVoters: true) { store, _ in
      let written = try await store.set(1, force: true)
      #expect(written.stamp == Stamp(generation: 1, value: 1))
    }
  }

  @Test(arguments: Kind.allCases)
  func `with voters a store adds, compares and reads linearizably`(kind: Kind) async throws {
    try await withStore(kind, hasVoters: true) { store, _ in
      let sum = try await store.add(1, ifCurrent: .initial).stamp
      #expect(sum == Stamp(generation: 1, value: 43), "the initial value is 42")

      let stale = await #expect(throws: StoreError.self) { try await store.set(5, ifCurrent: .initial) }
      #expect(stale?.code == .conditionFailed)
      #expect(stale?.current == sum)
      await expectError(.overflow) { try await store.add(.max) }
      #expect(try await store.readLinearizable() == sum)
    }
  }

  /// No store accepts a negative timeout, or one of more than an hour.
  @Test(arguments: Kind.allCases)
  func `a timeout that is out of range is refused`(kind: Kind) async throws {
    try await withStore(kind) { store, node in
      for timeout in [Duration.seconds(-1), .seconds(3601), .seconds(Int64.max)] {
        await expectError(.invalid) { try await store.set(5, waitFor: .all, timeout: timeout) }
      }
      #expect(node.current == .initial)
    }
  }

  @Test(arguments: Kind.allCases)
  func `a write may wait for zero copies, or have a timeout without a wait`(kind: Kind) async throws {
    try await withStore(kind) { store, _ in
      let receipt = try await store.set(5, waitFor: .count(0)).receipt
      #expect(receipt?.copies == 1, "the node's own copy")

      let written = try await store.set(6, timeout: .seconds(5))
      #expect(written.stamp.value == 6)
    }
  }

  @Test(arguments: Kind.allCases)
  func `with voters a timeout below a millisecond is valid`(kind: Kind) async throws {
    try await withStore(kind, hasVoters: true) { store, _ in
      await expectError(.invalid) { try await store.readLinearizable(timeout: .seconds(Int64.max)) }

      // This read may succeed or time out.
      do throws(StoreError) {
        _ = try await store.readLinearizable(timeout: .microseconds(500))
      } catch {
        #expect(error.code != .invalid)
      }
    }
  }

  // MARK: Cancellation

  @Test(arguments: Kind.allCases, [false, true])
  func `a task that is cancelled already reads and writes nothing`(kind: Kind, hasVoters: Bool) async throws {
    try await withStore(kind, hasVoters: hasVoters) { store, node in
      await Task {
        unsafe withUnsafeCurrentTask { unsafe $0?.cancel() }
        await expectError(.cancelled) { try await store.set(5) }
        await expectError(.cancelled) { try await store.read() }
        await expectError(.cancelled) { try await store.readLinearizable() }
      }.value

      let first = try await store.set(6)
      #expect(node.history.map(\.stamp) == [.initial, first.stamp])
    }
  }

  @Test(arguments: Kind.allCases)
  func `cancellation ends a linearizable read`(kind: Kind) async throws {
    try await withStuckStore(kind) { store, node in
      let error = try await error(whenCancelledAt: node) { _ = try await store.readLinearizable() }
      #expect(error?.code == .cancelled)
    }
  }

  @Test(arguments: Kind.allCases)
  func `cancellation ends an agreed write, whose outcome is unknown`(kind: Kind) async throws {
    try await withStuckStore(kind) { store, node in
      let error = try await error(whenCancelledAt: node) { try await store.add(1) }
      #expect(error?.code == .unknown)
      #expect(error?.description.contains("was cancelled") == true)
    }
  }

  /// Only a node knows that the write was made; a client cannot tell.
  @Test(arguments: [(Kind.node, StoreError.Code.tooFewCopies), (.client, .unknown)])
  func `cancellation ends a wait for copies, and does not undo the write`(kind: Kind, code: StoreError.Code)
    async throws
  {
    try await withStore(kind) { store, node in
      // A node defers only its first write. After this one, a waiting request can only be the wait for copies.
      try await store.set(4)

      let error = try await error(whenCancelledAt: node) {
        try await store.set(5, waitFor: .count(2), timeout: .seconds(300))
      }

      #expect(error?.code == code)
      #expect(try await store.read().value == 5)
    }
  }

  @Test(arguments: Kind.allCases)
  func `cancellation ends a watch without an error`(kind: Kind) async throws {
    try await withStore(kind) { store, _ in
      let stamps = Collected<Stamp>()
      let watching = Task { for try await stamp in store.watch() { stamps.add(stamp) } }
      try await eventually("the watch has begun") { stamps.all == [.initial] }

      watching.cancel()
      try await watching.value
    }
  }

  @Test func `a watch passes on the error of its sequence, but ends quietly if that is cancelled`() async {
    let failure = StoreError(.refused, "No token.")
    let stamps = StampSequence(AsyncThrowingStream<Stamp, any Error> { throw failure })
    await #expect(throws: failure) { for try await _ in stamps {} }

    let cancelled = StampSequence(AsyncThrowingStream<Stamp, any Error> { throw CancellationError() })
    await #expect(throws: Never.self) { for try await _ in cancelled {} }
  }
}

extension UnumNode {
  /// Does what `/notify` does.
  fileprivate func notify(_ stamp: Stamp) async throws {
    _ = try await withCheckedThrowingContinuation { continuation in
      merge(NotifyContent(stamp, by: "client"), via: nil) { continuation.resume(with: $0) }
    }
  }
}
