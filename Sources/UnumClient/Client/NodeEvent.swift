/// A server-sent event of `/watch`.
package struct NodeEvent: Equatable, Sendable {
  /// The event's kind: `value`, `member` or `log`.
  package private(set) var name = ""
  /// The event's JSON, as the node sent it.
  package private(set) var data = ""

  /// The node's stamp, if this is a `value`.
  package var stamp: Stamp? { reading?.stamp }
  /// The node's stamp with the time that its timer has left, if this is a `value`.
  package var reading: Reading? { name == "value" ? Reading(json: data) : nil }
  /// The change of the members, if this is a `member`.
  package var member: MemberEvent? {
    guard name == "member" else { return nil }
    if let member = Member(json: data) { return .changed(member) }
    return [String: String](json: data)?["address"].flatMap(Address.init(text:)).map { .forgotten($0) }
  }
  /// The line, if this is a `log`.
  package var logLine: LogLine? { name == "log" ? LogLine(json: data) : nil }

  /// The node's state, if this is a `state`.
  var state: Readiness? { name == "state" ? [String: Readiness](json: data)?["state"] : nil }

  /// A line of a node's log.
  package struct LogLine: Decodable, Equatable, Sendable {
    /// When the line was logged, in UTC, as in RFC 3339.
    package let time: String
    /// What happened.
    package let message: String
  }

  /// Adds a line of the stream (WHATWG HTML, section 9.2.6). An empty one returns the event and begins the next.
  mutating func add(_ line: String) -> NodeEvent? {
    guard !line.isEmpty else {
      defer { self = NodeEvent() }
      return data.isEmpty ? nil : self
    }
    let field = line.prefix { $0 != ":" }
    let value = String(line.dropFirst(field.count + 1).trimmingPrefix(" "))
    // A node's JSON is one line.
    if field == "event" { name = value } else if field == "data" { data = value }
    return nil
  }
}
