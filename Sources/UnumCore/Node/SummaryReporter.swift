// Logs a summary of the members and the value: every five seconds, and after a change, but at most once a second. If we
// logged only changes, a steady value would never appear in the log.

struct SummaryReporter: Sendable {
  private var changedMembers: [Address] = []
  private var hasChanges = true
  private var lastReportAt: Instant
  /// The stamp in the last summary.
  private var reportedStamp = Stamp.initial
  /// The time between summaries while nothing changes; zero turns summaries off.
  private let interval: Duration
  private let minimumSpacing: Duration

  /// The maximum number of members that a report lists in full; above that, it lists only those that changed.
  private static let maximumListedMembers = 32

  init(at now: Instant, _ settings: Settings) {
    interval = settings.reportInterval
    minimumSpacing = settings.reportSpacing
    lastReportAt = now - minimumSpacing
  }

  private var isEnabled: Bool { interval > .zero }

  var deadline: Instant {
    guard isEnabled else { return .distantFuture }
    let delay = hasChanges ? min(minimumSpacing, interval) : interval
    return lastReportAt + delay
  }

  /// Records a new stamp. A timed write that is only renewed, as by the holder of a lock, does not count as a change.
  mutating func stampChanged(to stamp: Stamp) {
    if !stamp.repeats(reportedStamp) { hasChanges = true }
  }

  /// Records that a member changed. Without an argument, records that the whole list was reset.
  mutating func membershipChanged(_ member: Address? = nil) {
    hasChanges = true
    guard isEnabled, let member, !changedMembers.contains(member) else { return }
    if changedMembers.count < SummaryReporter.maximumChanges { changedMembers.append(member) }
  }

  mutating func advance(_ stamp: Stamp, _ context: Context, into outbox: inout Outbox) {
    guard deadline <= context.time else { return }
    lastReportAt = context.time
    reportedStamp = stamp
    hasChanges = false
    defer { changedMembers = [] }
    let members = context.members
    let listsAllMembers = members.count <= SummaryReporter.maximumListedMembers
    let indices =
      if listsAllMembers {
        Array(0..<members.count)
      } else {
        changedMembers.compactMap { members.index(of: $0) }
      }
    let listed = indices.map { index in
      let record = members[index].record
      return MemberSummary(name: record.name, address: record.address, status: record.state.status)
    }
    outbox.report(.summary(members: listed, active: members.activeCount, stamp: stamp))
  }

  /// How many changed members a summary lists. Nobody reads a longer line, and each change has its own line too.
  private static let maximumChanges = 64
}
