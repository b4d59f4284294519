// Rate-limits the log.
//
// A client can raise the generation thousands of times a second, and a member can come and go as fast as it likes. So
// each kind of line has a budget, a token bucket. Entries beyond the budget wait, and the last of them becomes one line
// that counts the others. An isolated event is always logged at once. Rejected: one budget for all lines (a flood of
// new values would hide a lost write), and a count at fixed intervals, like that of dropped datagrams (a single value
// would be logged late).

package import UnumCore

/// The budget of each kind of line, and the entries that wait for it. The owner logs what this type decides, and sets
/// the timers.
package struct LogRateLimiter: Sendable {
  /// What to do with an entry.
  package enum Decision: Equatable, Sendable {
    /// Log it now.
    case log
    /// The entry waits. Call `release` at this time.
    case wait(until: Instant)
    /// The entry is coalesced with those that are already waiting.
    case join
    /// The log has this value already, or a later one.
    case skip
  }

  /// Entries that became one line.
  package struct CoalescedEntries: Equatable, Sendable {
    package var last: Entry
    /// The number of entries before the last one.
    package var others: UInt64

    /// Adds an entry. Threads may deliver new values in the wrong order, and the log must end with the greatest.
    fileprivate mutating func join(_ entry: Entry) {
      others += 1
      if let held = last.newValue, let new = entry.newValue, held > new { return }
      last = entry
    }
  }

  private struct Budget {
    /// When the bucket is full again; each line adds `interval`.
    var refilledAt = Instant(microseconds: 0)
    var waiting: CoalescedEntries?
  }

  /// In the long run each kind gets one line per interval, and no entry waits longer. A shorter time would fill logs
  /// with values that were replaced long ago; a longer one would keep people waiting for the last value.
  private static let interval: Duration = .seconds(1)

  private var budgets = Kind.allCases.map { _ in Budget() }
  private let hasVoters: Bool
  /// With voters, the greatest value so far. A write here comes twice, in either order: as agreed, and as ours.
  private var newest: Stamp?

  package init(hasVoters: Bool = false) { self.hasVoters = hasVoters }

  /// Decides what to do with an entry.
  /// - Parameter now: the time, which is not read during a flood.
  package mutating func add(_ entry: Entry, _ kind: Kind, at now: @autoclosure () -> Instant) -> Decision {
    if hasVoters, let value = entry.newValue {
      if let newest, value <= newest { return .skip }
      newest = value
    }
    if budgets[kind.rawValue].waiting?.join(entry) != nil { return .join }
    let now = now()
    // The first moment at which one more line would not exceed the budget.
    let free = budgets[kind.rawValue].refilledAt - LogRateLimiter.interval * Int(kind.burst - 1)
    guard now < free else {
      takeToken(kind, at: now)
      return .log
    }
    budgets[kind.rawValue].waiting = CoalescedEntries(last: entry, others: 0)
    return .wait(until: free)
  }

  /// Removes the waiting entries, to be logged now; nil if there are none.
  package mutating func release(_ kind: Kind, at now: Instant) -> CoalescedEntries? {
    guard let sum = budgets[kind.rawValue].waiting else { return nil }
    budgets[kind.rawValue].waiting = nil
    takeToken(kind, at: now)
    return sum
  }

  /// Removes the waiting values that are older than the one in this entry, to be logged first. Our own writes and those
  /// of others have separate budgets, and the log must not look as if an old value came back.
  package mutating func releaseValue(before entry: Entry, at now: Instant) -> CoalescedEntries? {
    guard let new = entry.newValue else { return nil }
    let kind = [Kind.valueWritten, .valueChanged].first { budgets[$0.rawValue].waiting?.last.newValue ?? new < new }
    return kind.flatMap { release($0, at: now) }
  }

  private mutating func takeToken(_ kind: Kind, at now: Instant) {
    budgets[kind.rawValue].refilledAt = max(budgets[kind.rawValue].refilledAt, now) + LogRateLimiter.interval
  }
}

extension Report {
  /// The stamp that the node holds now, if this reports a new value.
  var newStamp: Stamp? {
    switch self {
    case .valueChanged(_, let stamp, _): stamp
    case .timerEnded(let timed): timed.end
    default: nil
    }
  }
}

extension LogRateLimiter {
  /// Who sent a request over HTTP.
  package struct Writer: Equatable, Sendable {
    let address: Address?
    /// The name of its token.
    let token: String?

    init(_ client: History.Client) {
      address = client.address
      token = client.token
    }
  }

  /// Something that a log line can report.
  package enum Entry: Equatable, Sendable {
    /// What the node reports, and whose request led to it.
    case report(Report, via: Writer? = nil)
    /// This node accepted a client's write as this stamp.
    case written(Stamp, by: Writer? = nil)
    /// The same with voters, if the log has this value already because it came before the answer.
    case confirmed(Stamp, by: Writer)

    /// The client that brought the value, if this is about one.
    var writer: Writer? {
      switch self {
      case .written(_, let writer), .report(.valueChanged, let writer): writer
      case .confirmed(_, let writer): writer
      case .report: nil
      }
    }

    /// The new value, if this is about one.
    fileprivate var newValue: Stamp? {
      switch self {
      case .written(let stamp, _): stamp
      case .report(let report, _): report.newStamp
      case .confirmed: nil
      }
    }
  }

  /// The lines that share a budget. Writes on this node show up in the log even if others write much more.
  package enum Kind: Int, CaseIterable, Sendable {
    case valueWritten, valueChanged, writeConfirmed, writeOverwritten, writesUnknown, initialValuesDiffer
    case alive, suspect, dead, left, replaced, forgotten, elsewhere
    case clocksDiffer, refuted, stalled, addressRefused, addressReached, sizeTooSmall
    case unknownGroup, proposing, duplicateName

    /// The kind of a report; nil if it needs no rate limit, because only the node itself causes it, and rarely.
    package init?(_ report: Report) {
      switch report {
      case .valueChanged, .timerEnded: self = .valueChanged
      case .writeOverwritten: self = .writeOverwritten
      case .writesUnknown: self = .writesUnknown
      case .initialValuesDiffer: self = .initialValuesDiffer
      case .memberChanged(_, _, _, let status, _): self = Kind(status)
      case .memberForgotten: self = .forgotten
      case .memberElsewhere: self = .elsewhere
      case .clocksDiffer: self = .clocksDiffer
      case .refuted: self = .refuted
      case .stalled: self = .stalled
      case .advertisedAddressRefused: self = .addressRefused
      case .advertisedAddressReached: self = .addressReached
      case .sizeTooSmall: self = .sizeTooSmall
      case .unknownGroup: self = .unknownGroup
      case .consensus(.proposing): self = .proposing
      case .consensus(.duplicateName): self = .duplicateName
      case .consensus(.seated), .consensus(.failing), .consensus(.recovered): return nil
      case .stampGivenUp, .withoutMajority, .answersOnlyHTTP, .ready, .summary, .seedUnresolved, .noSeedAnswered,
        .heldBack, .goesOn, .storeFailed, .storeRecovered:
        return nil
      }
    }

    private init(_ status: MemberStatus) {
      switch status {
      case .alive: self = .alive
      case .suspect: self = .suspect
      case .dead: self = .dead
      case .left: self = .left
      case .replaced: self = .replaced
      }
    }

    /// How many lines may come at once after a quiet time.
    ///
    /// Five values are enough to show everything that a person writes by hand. When a partition begins, half of the
    /// cluster may die at once, and people want to know who; 32 is also the most members that are listed in each line
    /// of members. With more, a flood could write more lines before it is summed up.
    fileprivate var burst: Int64 {
      switch self {
      case .alive, .suspect, .dead, .left, .replaced, .forgotten, .elsewhere: 32
      default: 5
      }
    }
  }
}
