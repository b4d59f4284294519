// What `unum top` shows: a node's view of its cluster, as lines for a terminal of any size.
//
// This value type turns responses and events into lines, so tests need no terminal. Even the smallest terminal shows
// what people look for first: the value, unhealthy members, and the end of the log.

import Unum
import UnumClient
import UnumText

struct TopView: Sendable {
  private static let titles = ["NAME", "ADDRESS", "STATUS", "VALUE", "GENERATION", "RTT", "COPY"]
  /// The columns that a narrow terminal drops, in this order. The rest show a member's health.
  private static let dispensable = ["GENERATION", "ADDRESS", "VALUE"]
  /// The number of log lines that always get room.
  private static let leastLog = 5

  /// The node's HTTP address.
  let node: String
  private var cluster: String?
  private var warning: String?
  private var figures = NodeStatistics()
  private var stamp: Stamp?
  /// When the stamp's timer runs out, according to the node's last answer.
  private var end: ContinuousClock.Instant?
  private var members: [Member] = []
  /// The voters' states and the members' roles, if there are voters. Only `/members` has them; events do not.
  private var consensus: MemberList.Consensus?
  private var roles: [Address: Member.Role] = [:]
  /// The log's last lines, newest first.
  private var log: [(time: String, message: String)] = []
  private var changed: ContinuousClock.Instant?
  private var answered: ContinuousClock.Instant

  init(of node: String, at now: ContinuousClock.Instant) {
    self.node = node
    answered = now
  }

  /// The pause between polls of `/members`: none while a value spreads, else a second, or more in a large cluster.
  func pause(at now: ContinuousClock.Instant) -> Duration {
    if let changed, holders < active, now - changed < .seconds(5) { return .zero }
    return .milliseconds(max(1000, members.count * 5))
  }

  /// Takes an event of `/watch?members&log`.
  mutating func take(_ event: NodeEvent, at now: ContinuousClock.Instant) {
    answered = now
    take(event.reading, at: now)
    if let line = event.logLine { take(line) }
    switch event.member {
    case .changed(let member):
      let place = members.firstIndex { $0.address == member.address }
      if let place { members[place] = member } else { members.append(member) }
    case .forgotten(let address): members.removeAll { $0.address == address }
    case nil: break
    }
  }

  mutating func take(_ line: NodeEvent.LogLine) {
    log = [(String(line.time.dropFirst(11).prefix(8)), line.message)] + log.prefix(99)
  }

  mutating func take(_ list: MemberList, at now: ContinuousClock.Instant) {
    answered = now
    (cluster, warning) = (list.cluster, list.warning)
    members = list.members
    consensus = list.consensus
    roles = [:]
    for member in members { roles[member.address] = member.role }
    take(list.reading, at: now)
    figures.take(list)
  }

  mutating func take(metrics text: String, at now: ContinuousClock.Instant) { figures.take(metrics: text, at: now) }

  private mutating func take(_ reading: Reading?, at now: ContinuousClock.Instant) {
    // An answer may be older than the last event.
    guard let reading, stamp.map({ $0 <= reading.stamp }) ?? true else { return }
    if stamp != reading.stamp { changed = now }
    stamp = reading.stamp
    end = reading.timeLeft.map { now + $0 }
  }

  // MARK: Lines

  /// The lines to draw: at most one fewer than the terminal's rows.
  func lines(rows: Int, columns: Int, at now: ContinuousClock.Instant) -> [String] {
    let summary = [title(at: now), warning, valueLine, timerLine(at: now), holdersLine].compactMap(\.self)
    let head = summary + (consensus?.lines ?? []) + [""] + figures.lines + [""]
    let room = max(rows - 1 - head.count, 0)
    let table = table(rows: max(room - 1 - TopView.leastLog, 2), columns: columns)
    let entries = log.flatMap { TopView.wrapped("\($0.time) \($0.message)", columns: columns, indent: 9) }
    return (head + table + [""] + entries).prefix(max(rows - 1, 1)).map { line in
      // The node's text is untrusted.
      let line = UntrustedText.isVisible(line) ? line : UntrustedText.visible(line, limit: .max)
      return TopView.cut(line, to: columns)
    }
  }

  private func title(at now: ContinuousClock.Instant) -> String {
    let silence = (now - answered).components.seconds
    let state = silence < TopView.longestSilence ? "live" : "OUT OF DATE: no answer for \(silence) s"
    return "\(cluster.map(UntrustedText.name) ?? "Unum") at \(node), \(state); q quits"
  }

  /// Seconds of silence after which the picture is out of date. We ask the node once a second.
  private static let longestSilence = 3

  private var valueLine: String {
    guard let stamp else { return "The value is not known yet" }
    return "Value \(stamp.value), generation \(stamp.generation)\(origin(of: stamp))"
  }

  /// The countdown of a timed write, rounded up to seconds.
  private func timerLine(at now: ContinuousClock.Instant) -> String? {
    guard let timer = stamp?.timer, let end else { return nil }
    let left = Int(((end - now) / .seconds(1)).rounded(.up))
    guard left > 0 else { return "Its time is up; \(timer.then) follows" }
    let parts = [(left / 86_400, "d"), (left / 3600 % 24, "h"), (left / 60 % 60, "m"), (left % 60, "s")]
    let time = parts.drop { $0.0 == 0 }.map { "\($0)\($1)" }.joined(separator: " ")
    return "Ends in \(time); \(timer.then) follows"
  }

  /// Where the value came from, according to the log.
  private func origin(of stamp: Stamp) -> String {
    let start = "NewVal: \(stamp.value) Gen: \(stamp.generation) Notifier: "
    guard let line = log.first(where: { $0.message.hasPrefix(start) })?.message.dropFirst(start.count) else {
      return ""
    }
    // Remarks such as `(for 30m, then 0)` may follow.
    let remarks = [" (for ", " (the end "].compactMap { line.firstRange(of: $0)?.lowerBound }
    return switch line[..<(remarks.min() ?? line.endIndex)] {
    case "self": ", written here"
    case "timer": ", the end of a timed write"
    case let notifier: ", brought by \(notifier)"
    }
  }

  private var active: Int { members.count { $0.isActive } }
  private var holders: Int { members.count { $0.isActive && ($0.convergence == .current || $0.isSelf) } }

  private var holdersLine: String {
    guard active > 1 else { return "No other active member is known" }
    return "\(holders) of \(active) active members hold it"
  }

  /// The table of members, in at most this many rows. If not all members fit, the unhealthy ones come first.
  private func table(rows: Int, columns: Int) -> [String] {
    var shown = members
    var rest: [String] = []
    if members.count + 1 > rows {
      shown = Array((members.filter(\.isNoteworthy) + members.filter { !$0.isNoteworthy }).prefix(max(rows - 2, 0)))
      let isWell = members.count { $0.isNoteworthy } <= shown.count
      rest = ["and \(members.count - shown.count) more\(isWell ? ", all alive" : "")"]
    }
    var cells = [TopView.titles] + shown.map(\.cells)
    if consensus != nil {
      let column = ["ROLE"] + shown.map { roles[$0.address]?.rawValue ?? "-" }
      for row in cells.indices { cells[row].insert(column[row], at: 3) }
    }
    for title in TopView.dispensable where TopView.width(of: cells) > columns {
      guard let column = cells[0].firstIndex(of: title) else { continue }
      for row in cells.indices { cells[row].remove(at: column) }
    }
    let excess = TopView.width(of: cells) - columns
    if excess > 0 {
      let room = max((cells.map { $0[0].count }.max() ?? 0) - excess, 8)
      for row in cells.indices { cells[row][0] = TopView.cut(cells[row][0], to: room) }
    }
    return Table.aligned(cells).split(separator: "\n").map(String.init) + rest
  }

  private static func width(of cells: [[String]]) -> Int {
    Table.widths(cells).reduce(0) { $0 + $1 + 2 } - 2
  }

  private static func cut(_ text: String, to columns: Int) -> String {
    text.count <= columns ? text : text.prefix(max(columns - 1, 0)) + "…"
  }

  /// Wraps a log line between words. Truncating would cut off the reason, which comes last.
  static func wrapped(_ text: String, columns: Int, indent: Int) -> [String] {
    var lines: [String] = []
    var line = ""
    for word in text.split(separator: " ", omittingEmptySubsequences: false) {
      if !line.isEmpty, line.count + 1 + word.count > columns {
        lines.append(line)
        line = String(repeating: " ", count: indent) + word
      } else {
        line += (line.isEmpty ? "" : " ") + word
      }
    }
    return lines + [line]
  }
}

extension MemberList.Consensus {
  /// A line with the voters' states and the proposer, and a second line with any problems.
  fileprivate var lines: [String] {
    let states = voters.map { voter in
      let isProposer = voter.name == proposer && voter.state == .voting
      return "\(UntrustedText.name(voter.name)) (\(isProposer ? "proposes" : voter.state.inWords))"
    }
    let troubles = [
      problem.map { "WRITES FAIL: \($0.replacing("_", with: " "))" },
      duplicated.isEmpty ? nil : "Several members are named \(UntrustedText.list(duplicated))",
    ].compactMap(\.self)
    return ["Voters: \(states.joined(separator: ", "))"] + (troubles.isEmpty ? [] : [troubles.joined(separator: ". ")])
  }
}

extension VoterState {
  var inWords: String { rawValue.replacing("_", with: " ") }
}

extension Member {
  fileprivate var isNoteworthy: Bool { status != .alive || convergence == .behind }

  fileprivate var cells: [String] {
    [
      UntrustedText.name(name), address.description, status.rawValue, stamp.map { "\($0.value)" } ?? "-",
      stamp.map { "\($0.generation)" } ?? "-", roundTrip.map(NodeStatistics.inMilliseconds) ?? "-",
      isSelf ? "this node" : convergence?.rawValue ?? "-",
    ]
  }
}
