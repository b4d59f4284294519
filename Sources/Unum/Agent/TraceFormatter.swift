import UnumCore
import UnumText

/// Formats a node's events and effects as the lines of a trace.
struct TraceFormatter {
  /// A line is shown only if it mentions one of these names; nil shows all lines.
  private let names: [String]?
  private let logFormatter: LogFormatter

  /// Makes a formatter for the member with this name or address. `status` maps names to addresses.
  init(about member: String?, status: StatusSnapshot, log: LogFormatter) {
    self.logFormatter = log
    names = member.map { wanted in
      let members = status.members.filter { $0.name == wanted || "\($0.address)" == wanted }
      return [wanted] + members.flatMap { ["\($0.address)", UntrustedText.name($0.name)] }
    }
  }

  func lines(_ entry: EventRecorder.Entry, _ effects: [Effect]) -> [Trace.Line] {
    var lines: [Trace.Line] = []
    func add(_ mark: String, _ text: String) {
      guard shouldShow(text) else { return }
      lines.append(Trace.Line(time: entry.now.wall, mark: mark, text: text))
    }
    switch entry.event {
    case .received(let bytes, _): add("<<", entry.event.description + TraceFormatter.messageSuffix(bytes))
    // A timer firing is of no interest; its effects are.
    case .timePassed: break
    default: add("<<", entry.event.description)
    }
    for effect in effects {
      switch effect {
      case .send(let bytes, _): add(">>", effect.description + TraceFormatter.messageSuffix(bytes))
      case .notify, .resolve, .dial: add(">>", effect.description)
      case .report(.summary), .confirmFresh: break
      case .report(let report): for line in logFormatter.lines(for: report) { add("", line.message) }
      default: add("", effect.description)
      }
    }
    return lines
  }

  private func shouldShow(_ text: String) -> Bool {
    guard let names else { return true }
    return names.contains { TraceFormatter.mentions($0, in: text) }
  }

  /// Whether the text contains this name as a whole word: `n1` is not in `n10`.
  private static func mentions(_ name: String, in text: String) -> Bool {
    text.ranges(of: name).contains { range in
      let neighbours = text[..<range.lowerBound].suffix(1) + text[range.upperBound...].prefix(1)
      return !neighbours.contains { $0.isLetter || $0.isNumber }
    }
  }

  private static func messageSuffix(_ bytes: [UInt8]) -> String {
    guard let header = Header(bytes), let message = try? Wire.decode(bytes, cluster: header.cluster) else { return "" }
    return ": " + message.description
  }
}
