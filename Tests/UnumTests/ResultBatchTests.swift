// How the results of one event reach their clients.

import NIOCore
import NIOPosix
import TestHelpers
import Testing
import UnumCore

@testable import Unum

struct ResultBatchTests {
  @Test func `each client gets its own result once, in order, and on its own loop`() async throws {
    let group = MultiThreadedEventLoopGroup(numberOfThreads: 2)
    let loops = Array(group.makeIterator())
    let values = loops.map { _ in Collected<Int64>() }
    var batch = ResultBatch()

    for (value, index) in [(1, 0), (2, 0), (3, 1), (4, 0), (5, 1), (6, 1)] as [(Int64, Int)] {
      let client = AgentState.Client(.read, on: loops[index]) { result in
        if loops[index].inEventLoop, let result = try? result.get() { values[index].add(result.stamp.value) }
      }
      batch.add(.success(WriteResult(stamp: Stamp(generation: 1, value: value))), for: client)
    }
    batch.deliver()
    batch.deliver()
    for loop in loops { try await loop.submit {}.get() }

    #expect(values.map(\.all) == [[1, 2, 4], [3, 5, 6]])
    try await group.shutdownGracefully()
  }
}
