// When an overloaded node drops datagrams unread.
//
// The socket's queue is *long* while reads return full batches that have waited for 100 ms or more. `start` is time
// zero.

import Testing
import UnumCore

struct LoadShedderTests {
  /// One read from the socket. Times are milliseconds.
  private struct Read {
    var at: Int
    /// How long the newest datagram of the batch has waited in the socket.
    var age: Int
    /// A read of less than a full batch of 16 has emptied the queue.
    var count = 16
    var isDropped: Bool
  }

  private func expectDecisions(_ reads: [Read], sourceLocation: SourceLocation = #_sourceLocation) {
    var shedder = LoadShedder()
    for read in reads {
      let isStale = shedder.isStale(count: read.count, age: .milliseconds(read.age), at: start + .milliseconds(read.at))
      #expect(isStale == read.isDropped, "\(read)", sourceLocation: sourceLocation)
    }
  }

  @Test func `a short burst loses only datagrams that are over a second old, and never its last read`() {
    expectDecisions([
      Read(at: 0, age: 1001, isDropped: true),
      Read(at: 1, age: 1000, isDropped: false),
      Read(at: 2, age: 5000, count: 15, isDropped: false),
    ])
  }

  @Test func `a queue that stays long for 200 ms loses datagrams that are over 200 ms old`() {
    expectDecisions([
      Read(at: 0, age: 300, isDropped: false),
      Read(at: 200, age: 300, isDropped: false),
      Read(at: 201, age: 300, isDropped: true),
      Read(at: 202, age: 200, isDropped: false),
    ])
  }

  @Test func `a queue that was empty or short in between loses nothing`() {
    expectDecisions([
      Read(at: 0, age: 300, isDropped: false),
      Read(at: 100, age: 0, count: 3, isDropped: false),
      Read(at: 400, age: 300, isDropped: false),
    ])
    expectDecisions([
      Read(at: 0, age: 300, isDropped: false),
      Read(at: 300, age: 99, isDropped: false),
      Read(at: 400, age: 300, isDropped: false),
    ])
  }
}
