// What `unum top` shows: a node's view of its cluster, as lines for a terminal of any size.
//
// This value type turns responses and events into lines, so tests need no terminal. Even the smallest terminal shows
// what people look for first: the value, unhealthy members, and the end of the log.

import Unum
import UnumClient
import UnumHTTP
import UnumText

struct TopView: Sendable {
  private static let titles = ["NAME", "ADDRESS", "STATUS", "VALUE", "GENERATION", "RTT", "COPY"]
  /// The columns that a narrow terminal drops, in this order. The rest show a member's health.
  private static let dispensable = ["GENERATION", "ADDRESS", "VALUE"]
  /// The number of log lines that always get room.
  private static let leastLog = 5

  /// The node's HTTP address.
  let node: String
  private var status: ClusterStatus?
  private var figures = NodeStatistics()
  private var stamp: Stamp?
  /// When the stamp's timer runs out, according to the node's last answer.
  private var end: ContinuousClock.Instant?
  /// The voters' names that several members have.
  private var duplicated: [String] = []
  /// The time that a status may take on account of the cluster's size: two pings for each member, at 400 a second.
  private var roundTime = Duration.zero
  /// The log's last lines, newest first.
  private var log: [(time: String, message: String)] = []
  private var changed: ContinuousClock.Instant?
  private var answered: ContinuousClock.Instant

  init(of node: String, at now: ContinuousClock.Instant) {
    self.node = node
    answered = now
  }

  /// The pause between polls of `/status`: none while a value spreads, else a second, or more in a large cluster.
  func pause(at now: ContinuousClock.Instant) -> Duration {
    let spreads = status?.stamp != stamp || status?.count?.behind.isEmpty == false
    if let changed, spreads, now - changed < .seconds(5) { return .zero }
    return max(.seconds(1), roundTime)
  }

  /// Takes an event of `/watch`.
  mutating func take(_ event: NodeEvent, at now: ContinuousClock.Instant) {
    answered = now
    if let reading = event.reading { take(reading.stamp, reading.timeLeft, at: now) }
    if let line = event.logLine { take(line) }
  }

  mutating func take(_ line: NodeEvent.LogLine) {
    log = [(String(line.time.dropFirst(11).prefix(8)), line.message)] + log.prefix(99)
  }

  mutating func take(_ status: ClusterStatus, at now: ContinuousClock.Instant) {
    answered = now
    self.status = status
    if let stamp = status.stamp { take(stamp, status.timeLeft, at: now) }
  }

  mutating func take(_ list: MemberList, metrics text: String, at now: ContinuousClock.Instant) {
    duplicated = list.consensus?.duplicated ?? []
    roundTime = .milliseconds(5) * list.members.count
    figures.take(list)
    figures.take(metrics: text, at: now)
  }

  private mutating func take(_ new: Stamp, _ timeLeft: Duration?, at now: ContinuousClock.Instant) {
    // An answer may be older than the last event.
    guard stamp ?? new <= new else { return }
    if stamp != new { changed = now }
    stamp = new
    end = timeLeft.map { now + $0 }
  }

  // MARK: Lines

  /// The lines to draw: at most one fewer than the terminal's rows.
  func lines(rows: Int, columns: Int, at now: ContinuousClock.Instant) -> [String] {
    let alarms = status.map { status in status.alarms.map { StatusText.headline(of: $0, in: status) } } ?? []
    let namesakes = duplicated.isEmpty ? nil : "Several members are named \(UntrustedText.list(duplicated))"
    let facts = [
      status?.warning, valueLine, timerLine(at: now), countLine, status.flatMap(StatusText.voters), namesakes,
    ]
    let summary = (alarms + facts.compactMap(\.self)).flatMap { TopView.wrapped($0, columns: columns, indent: 2) }
    let head = [[title(at: now)], summary, [""], figures.lines, [""]].flatMap(\.self)
    let room = max(rows - 1 - head.count, 0)
    let table = table(rows: max(room - 1 - TopView.leastLog, 2), columns: columns)
    let entries = log.flatMap { TopView.wrapped("\($0.time) \($0.message)", columns: columns, indent: 9) }
    return (head + table + [""] + entries).prefix(max(rows - 1, 1)).map { line in
      TopView.cut(StatusText.printable(line), to: columns)
    }
  }

  private func title(at now: ContinuousClock.Instant) -> String {
    let silence = now - answered
    let isLive = silence < TopView.longestSilence + roundTime * 2
    let state = isLive ? "live" : "OUT OF DATE: no answer for \(silence.components.seconds) s"
    return "\(status.map { UntrustedText.name($0.cluster) } ?? "Unum") at \(node), \(state); q quits"
  }

  /// The silence after which the picture is out of date. We ask once a second, and a silent member costs two more.
  private static let longestSilence: Duration = .seconds(4)

  private var valueLine: String {
    guard let stamp else { return "The value is not known yet" }
    return "Value \(stamp.value), generation \(stamp.generation)\(origin(of: stamp))"
  }

  /// The countdown of a timed write, rounded up to seconds.
  private func timerLine(at now: ContinuousClock.Instant) -> String? {
    guard let timer = stamp?.timer, let end else { return nil }
    return (end > now ? "Ends in \((end - now).asTimeLeft)" : "Its time is up") + "; \(timer.then) follows"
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

  /// The count, which names its generation if a later write has come since.
  private var countLine: String? {
    guard let status, let counted = status.stamp else { return nil }
    return (counted == stamp ? "" : "Generation \(counted.generation): ") + StatusText.summary(status.count)
  }

  /// The members of the last status. After a later write, those that were current are unheard until the next status.
  private var members: [Member] {
    (status?.members ?? []).map { member in
      var member = member
      if member.isSelf { member.stamp = stamp }
      if member.convergence == .current, let held = member.stamp, let stamp, held < stamp {
        member.convergence = .unheard
      }
      return member
    }
  }

  /// The table of members, in at most this many rows. If not all members fit, the unhealthy ones come first.
  private func table(rows: Int, columns: Int) -> [String] {
    let members = self.members
    var shown = members
    var rest: [String] = []
    if members.count + 1 > rows {
      shown = Array((members.filter(\.isNoteworthy) + members.filter { !$0.isNoteworthy }).prefix(max(rows - 2, 0)))
      let isWell = members.count { $0.isNoteworthy } <= shown.count
      rest = ["and \(members.count - shown.count) more\(isWell ? ", all alive" : "")"]
    }
    var cells = [TopView.titles] + shown.map(\.cells)
    if status?.voters.isEmpty == false {
      let column = ["ROLE"] + shown.map { $0.role?.rawValue ?? "-" }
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

  /// Wraps a line between words. Truncating would cut off the reason, which comes last.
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

extension Member {
  fileprivate var isNoteworthy: Bool { status != .alive || convergence ?? .current != .current || !alarms.isEmpty }

  fileprivate var cells: [String] {
    [
      UntrustedText.name(name), address.description, status.rawValue, presentStamp.map { "\($0.value)" } ?? "-",
      presentStamp.map { "\($0.generation)" } ?? "-", roundTrip.map(NodeStatistics.inMilliseconds) ?? "-",
      isSelf ? "this node" : convergence?.rawValue ?? "-",
    ]
  }
}
