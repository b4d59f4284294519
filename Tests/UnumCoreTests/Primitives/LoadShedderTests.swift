import Testing
import UnumCore

struct LoadShedderTests {
  /// What becomes of reads, each with its time and the age of its datagrams in milliseconds.
  private static func dropped(_ reads: [(at: Int64, age: Int, count: Int)]) -> [Bool] {
    var backlog = LoadShedder()
    return reads.map {
      backlog.isStale(count: $0.count, age: .milliseconds($0.age), at: Instant(microseconds: $0.at * 1000))
    }
  }

  @Test func `a node that catches up at once drops only what is more than a second old, and never the newest`() {
    #expect(Self.dropped([(0, 1001, 16), (1, 1000, 16), (2, 5000, 15)]) == [true, false, false])
  }

  @Test func `a node that stays behind drops what a probe cannot wait for`() {
    #expect(
      Self.dropped([(0, 300, 16), (200, 300, 16), (201, 300, 16), (202, 200, 16)]) == [false, false, true, false])
  }

  @Test func `a node that has caught up is not behind, and neither is one that keeps up with a flood`() {
    #expect(Self.dropped([(0, 300, 16), (100, 0, 3), (400, 300, 16)]) == [false, false, false])
    #expect(Self.dropped([(0, 300, 16), (300, 99, 16), (400, 300, 16)]) == [false, false, false])
  }
}
