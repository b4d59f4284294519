// Processors that are too few or too slow for the processes on them.
//
// Without a `CPUModel`, a node handles any number of datagrams in no time. A response is then never delayed by earlier
// requests, so overload cannot sustain itself. With a model, a process waits for a core, and its datagrams wait in its
// socket. Unlike `Host.lateness`, this delay grows with load.

internal import UnumCore

/// The cores that some hosts share, and what their work costs.
package struct CPUModel: Equatable, Sendable {
  package var cores: Int
  /// The time to handle one datagram, or to send one.
  package var perDatagram: Duration
  /// The time to wake a process.
  package var perTurn: Duration

  /// The default times are those of real processes that share a small virtual machine.
  package init(cores: Int, perDatagram: Duration = .microseconds(15), perTurn: Duration = .microseconds(40)) {
    self.cores = cores
    self.perDatagram = perDatagram
    self.perTurn = perTurn
  }

  /// How long a process may go on reading before the next one has its turn, as in Linux.
  static let timeSlice: Duration = .milliseconds(3)
}

/// The processes that wait for a processor, in the order in which they got something to do.
struct RunQueue {
  let processor: CPUModel
  private var idleCores: Int
  private var waiting: ArraySlice<Int> = []

  init(_ processor: CPUModel) {
    self.processor = processor
    idleCores = processor.cores
  }

  /// Queues a host. Returns true if this wakes an idle core, whose turn the caller must then schedule.
  mutating func add(_ host: Int) -> Bool {
    waiting.append(host)
    guard idleCores > 0 else { return false }
    idleCores -= 1
    return true
  }

  /// The host that a free core takes; nil if the core goes idle.
  mutating func takeNextHost() -> Int? {
    if waiting.isEmpty { idleCores += 1 }
    return waiting.popFirst()
  }
}
