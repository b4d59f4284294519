// Reports voters that share a name or a disk, but only once that has lasted a few seconds. Each restart and replaced
// container looks like a duplicate voter for a moment.

struct ConsensusReporter: Equatable, Sendable {
  /// Holds back a condition until it has been stable for `delay`.
  private struct Debouncer: Equatable, Sendable {
    private var present: [ConsensusReport] = []
    private var said: [ConsensusReport] = []
    private(set) var deadline = Instant.distantFuture

    /// Takes the present facts, and returns those to report.
    mutating func news(_ facts: [ConsensusReport], at now: Instant) -> [ConsensusReport] {
      if facts != present {
        present = facts
        deadline = facts.isEmpty ? now : now + ConsensusReporter.delay
      }
      guard deadline <= now else { return [] }
      defer {
        said = present
        deadline = .distantFuture
      }
      return present == said ? [] : present
    }
  }

  /// The disk that the voter at an address has lately answered with.
  private struct Disk: Equatable, Sendable {
    let identity: UInt64
    let seat: Int
    let address: Address
    let until: Instant
  }

  private var duplicates = Debouncer()
  private var copies = Debouncer()
  /// Sorted by address, so that the same facts make the same report.
  private var disks: [Disk] = []

  var deadline: Instant { min(duplicates.deadline, copies.deadline) }

  /// Records the identity of a voter's disk, which may be our own.
  mutating func rememberDisk(_ identity: UInt64, in seat: Int, at address: Address, now: Instant) {
    disks.removeAll { $0.address == address }
    let disk = Disk(identity: identity, seat: seat, address: address, until: now + ConsensusReporter.diskLifetime)
    disks.insert(disk, at: disks.firstIndex { address < $0.address } ?? disks.endIndex)
  }

  /// Reports duplicate names and copied disks.
  mutating func advance(_ activeVoters: ActiveVoters, at now: Instant, into outbox: inout Outbox) {
    let names = activeVoters.duplicated.map {
      ConsensusReport.duplicateName(activeVoters.voters.names[$0], activeVoters.addresses[$0])
    }
    for report in duplicates.news(names, at: now) { outbox.report(.consensus(report)) }
    disks.removeAll { $0.until <= now }
    let copied = disks.filter { disk in disks.count { $0.identity == disk.identity } > 1 }
    let report = ConsensusReport.copiedDisk(copied.map { activeVoters.voters.names[$0.seat] }, copied.map(\.address))
    for report in copies.news(copied.isEmpty ? [] : [report], at: now) { outbox.report(.consensus(report)) }
  }

  /// How long a problem must last: longer than failure detection takes.
  private static let delay: Duration = .seconds(3)
  /// How long we remember a disk: longer than two polls, but shorter than `delay`, or a moved disk would look copied.
  private static let diskLifetime: Duration = .milliseconds(2500)
}
