// Compares `SuspicionTable` with a plain dictionary, after random changes.

import Testing

@testable import UnumCore

struct SuspicionTableTests {
  @Test(arguments: 1...5 as ClosedRange<UInt64>)
  func `the table finds each suspicion by address, and those that are due in order`(seed: UInt64) {
    var generator = Generator(seed: seed)
    var table = SuspicionTable()
    var model: [Address: Suspicion] = [:]

    for _ in 0..<500 {
      let address = Peer(1 + generator.below(30)).address
      // Few different times, so that many are equal.
      let now = Instant(microseconds: Int64(generator.below(8)))
      let suspicion = Suspicion(
        of: address, incarnation: generator.next(), accuser: nil, isReportedDead: false, missedPings: 0,
        timeoutMultiplier: 1, firstPingDelay: .zero, at: now)
      let isRemoval = generator.chance(0.4)
      model[address] = isRemoval ? nil : suspicion
      table[address] = model[address]

      let inOrder = model.values.sorted { ($0.nextReviewAt, $0.address) < ($1.nextReviewAt, $1.address) }
      let earliestReview = inOrder.first?.nextReviewAt ?? .distantFuture
      #expect((1...30).allSatisfy { table[Peer($0).address] == model[Peer($0).address] })
      #expect(table.deadline == earliestReview)
      #expect(table.due(at: now) == inOrder.filter { $0.nextReviewAt <= now })
      #expect(table.isEmpty == model.isEmpty)
    }
  }
}
