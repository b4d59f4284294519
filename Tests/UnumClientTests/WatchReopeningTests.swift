// A watch reopens its streams when its reader begins or ceases to fail, so that the nodes hear of that.

import NIOConcurrencyHelpers
import SocketFixtures
import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct WatchReopeningTests {
  @Test func `a node counts as connected while its stream is reopened`() async throws {
    // The connected node never answers the reopened stream.
    let connected = try await FakeNode { $0.contains("failing=") ? .hold("") : .events(of: 1) }
    let cutOff = try await FakeNode { request in
      request.contains("failing=") ? .events(of: 9, state: "cut_off") : .hold(FakeNode.Reply.head(state: "cut_off"))
    }
    let report = NIOLockedValueBox<String?>(nil)
    let values = Collected<Int64>()
    let questionCount = NIOLockedValueBox(0)
    var watch = try client(connected.address, cutOff.address).watchWithWarnings()
    watch.failureReport = {
      questionCount.withLockedValue { $0 += 1 }
      return report.withLockedValue { $0 }
    }

    try await withThrowingTaskGroup(of: Void.self) { [watch] tasks in
      tasks.addTask { for try await case .value(let stamp) in watch { values.add(stamp.value) } }
      defer { tasks.cancelAll() }
      try await eventually("the watch has the connected node's value") { values.all.last == 1 }

      report.withLockedValue { $0 = "reader" }
      try await eventually("both streams are reopened") { [connected, cutOff].allSatisfy { $0.requests.count == 2 } }
      // The watch asks for the report four times a second, so this outlasts its first two seconds.
      questionCount.withLockedValue { $0 = 0 }
      try await eventually("the watch has gone on") { questionCount.withLockedValue { $0 } > 12 }
    }

    #expect(values.all == [1])
  }
}
