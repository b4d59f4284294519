// An application's code against a node and against a stand-in, with nothing but what is public.

import TestHelpers
import Testing
import Unum
import UnumCore

/// The stand-in that `Embedding.md` shows.
private actor StandIn: ValueStore {
  private var stamp = Stamp.initial
  private var watchers: [AsyncStream<Stamp>.Continuation] = []

  func read() -> Stamp { stamp }
  func readLinearizable(timeout: Duration?) -> Stamp { stamp }

  func write(_ write: Write) throws(StoreError) -> WriteResult {
    guard case .set(let value) = write.change, !write.needsVoters else { throw StoreError(.noVoters, "No voters.") }
    stamp = Stamp(generation: stamp.generation + 1, value: value)
    for watcher in watchers { watcher.yield(stamp) }
    return WriteResult(stamp: stamp)
  }

  nonisolated func watch() -> StampSequence {
    StampSequence(AsyncStream { watcher in Task { await self.register(watcher) } })
  }

  private func register(_ watcher: AsyncStream<Stamp>.Continuation) {
    watcher.yield(stamp)
    watchers.append(watcher)
  }
}

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct ValueStoreTests {
  private func exercise(_ store: some ValueStore) async throws {
    #expect(try await store.read() == .initial)
    #expect(try await store.watch().first { _ in true } == .initial)
    let written = try await store.set(5)
    #expect(written == WriteResult(stamp: Stamp(generation: 1, value: 5)))
    #expect(try await store.read() == written.stamp)
    var stamps = store.watch().makeAsyncIterator()
    #expect(try await stamps.next() == written.stamp)
    let next = try await store.set(6).stamp
    #expect(try await stamps.next() == next)
    let error = await #expect(throws: StoreError.self) { try await store.add(1) }
    #expect(error?.code == .noVoters && error?.code.wasWritten == false && error?.code.isRetryable == false)
    let conditional = await #expect(throws: StoreError.self) { try await store.set(7, ifCurrent: .initial) }
    #expect(conditional?.code == .noVoters)
  }

  @Test func `a node reads, writes and watches`() async throws {
    let one = try await TestNode.start()
    try await exercise(one.node)
    try await one.stop()
  }

  @Test func `a stand-in does the same without a network`() async throws { try await exercise(StandIn()) }

  @Test func `a watch passes on the error of its sequence`() async {
    let failure = StoreError(.refused, "No token.")
    let stamps = StampSequence(AsyncThrowingStream<Stamp, any Error> { throw failure })
    await #expect(throws: failure) { for try await _ in stamps {} }
    let cancelled = StampSequence(AsyncThrowingStream<Stamp, any Error> { throw CancellationError() })
    let error = await #expect(throws: StoreError.self) { for try await _ in cancelled {} }
    #expect(error?.code == .cancelled)
  }
}
