// Reports members and state every five seconds and after a change, but at most once a second. With only a line for each
// change, a value that does not change would never appear in the log.

struct SummaryReporter: Equatable, Sendable {
  private var changedMembers: [Address] = []
  private var isChanged = true
  private var last: Instant
  /// The stamp in the last summary.
  private var reported = Stamp.initial
  private let interval: Duration
  private let spacing: Duration

  init(at now: Instant, _ settings: Settings) {
    interval = settings.reportInterval
    spacing = settings.reportSpacing
    last = now - spacing
  }

  var deadline: Instant {
    guard interval > .zero else { return .distantFuture }
    return last + (isChanged ? min(spacing, interval) : interval)
  }

  /// Records a new stamp. A timed write that is only renewed, as by the holder of a lock, brings no summary forward.
  mutating func changed(to stamp: Stamp) {
    if !stamp.repeats(reported) { isChanged = true }
  }

  /// Records that a member changed; nil for all of them.
  mutating func changed(_ member: Address? = nil) {
    isChanged = true
    guard interval > .zero, let member, !changedMembers.contains(member) else { return }
    if changedMembers.count < SummaryReporter.maximumChanges { changedMembers.append(member) }
  }

  mutating func advance(_ stamp: Stamp, _ context: Context, into outbox: inout Outbox) {
    guard deadline <= context.time else { return }
    last = context.time
    reported = stamp
    isChanged = false
    defer { changedMembers = [] }
    let members = context.members
    let indices =
      members.count <= context.settings.reportedMembers
      ? Array(0..<members.count) : changedMembers.compactMap { members.index(of: $0) }
    let listed = indices.map { index in
      let record = members[index].record
      return MemberSummary(name: record.name, address: record.address, status: record.state.status)
    }
    outbox.report(.summary(members: listed, active: members.activeCount, stamp: stamp))
  }

  /// The most changed members in one summary. Nobody reads a longer line, and each change has its own line too.
  private static let maximumChanges = 64
}
