// Reports what keeps the voters from working, but only once it has lasted a few seconds. Each start, restart and
// replaced container looks like a missing or a duplicate voter for a moment.

struct ConsensusReporter: Equatable, Sendable {
  /// Holds back a condition until it has been stable for `delay`.
  private struct Debouncer: Equatable, Sendable {
    private var present: [ConsensusReport] = []
    private var said: [ConsensusReport] = []
    private(set) var deadline = Instant.distantFuture

    /// Takes the present facts, and returns those to report: none if the problem is over, nil if nothing has changed.
    mutating func news(_ facts: [ConsensusReport], at now: Instant) -> [ConsensusReport]? {
      if facts != present {
        present = facts
        deadline = facts.isEmpty ? now : now + ConsensusReporter.delay
      }
      guard deadline <= now else { return nil }
      defer {
        said = present
        deadline = .distantFuture
      }
      return present == said ? nil : present
    }
  }

  /// The disk that the voter at an address has lately answered with.
  private struct Disk: Equatable, Sendable {
    let identity: UInt64
    let seat: Int
    let address: Address
    let until: Instant
  }

  private var problems = Debouncer()
  private var duplicates = Debouncer()
  private var copies = Debouncer()
  /// Sorted by address, so that the same facts make the same report.
  private var disks: [Disk] = []

  var deadline: Instant { min(problems.deadline, duplicates.deadline, copies.deadline) }

  /// Notes the identity of a voter's disk, which may be our own.
  mutating func note(disk identity: UInt64, in seat: Int, at address: Address, now: Instant) {
    disks.removeAll { $0.address == address }
    let disk = Disk(identity: identity, seat: seat, address: address, until: now + ConsensusReporter.diskLifetime)
    disks.insert(disk, at: disks.firstIndex { address < $0.address } ?? disks.endIndex)
  }

  /// Reports lasting problems, duplicate names and copied disks.
  /// - Parameter failure: a `ConsensusReport.failing` if operations fail now.
  mutating func advance(
    _ failure: ConsensusReport?, _ activeVoters: ActiveVoters, at now: Instant, into outbox: inout Outbox
  ) {
    let failing = failure.map { [$0] } ?? []
    if let news = problems.news(failing, at: now) { outbox.report(.consensus(news.first ?? .recovered)) }
    let names = activeVoters.duplicated.map {
      ConsensusReport.duplicateName(activeVoters.voters.names[$0], activeVoters.addresses[$0])
    }
    for report in duplicates.news(names, at: now) ?? [] { outbox.report(.consensus(report)) }
    disks.removeAll { $0.until <= now }
    let copied = disks.filter { disk in disks.count { $0.identity == disk.identity } > 1 }
    let report = ConsensusReport.copiedDisk(copied.map { activeVoters.voters.names[$0.seat] }, copied.map(\.address))
    for report in copies.news(copied.isEmpty ? [] : [report], at: now) ?? [] { outbox.report(.consensus(report)) }
  }

  /// How long a problem must last: longer than failure detection takes, and than a new cluster's first node waits.
  private static let delay: Duration = .seconds(3)
  /// How long we remember a disk: longer than two polls, but shorter than `delay`, or a moved disk would look copied.
  private static let diskLifetime: Duration = .milliseconds(2500)
}
