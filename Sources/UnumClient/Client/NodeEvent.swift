/// A server-sent event of `/watch`.
struct NodeEvent {
  private var name = ""
  private var data = ""

  /// The node's stamp, if this is a `value`.
  var stamp: Stamp? { name == "value" ? Stamp(json: data) : nil }
  /// The node's state, if this is a `state`.
  var state: Readiness? { name == "state" ? [String: Readiness](json: data)?["state"] : nil }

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
