/// A server-sent event of `/watch`.
struct NodeEvent {
  private var name = ""
  private var data = ""

  /// The node's stamp, if this is a `value`.
  var stamp: Stamp? { name == "value" ? Stamp(json: data) : nil }
  /// The node's state, if this is a `state`.
  var state: Readiness? {
    guard name == "state", let fields = [String: Readiness](json: data) else { return nil }
    return fields["state"]
  }

  /// Adds a line of the stream (WHATWG HTML, section 9.2.6). An empty line returns the event and begins the next.
  mutating func add(_ line: String) -> NodeEvent? {
    if line.isEmpty {
      let completed = self
      self = NodeEvent()
      return completed.data.isEmpty ? nil : completed
    }
    let field = line.prefix { $0 != ":" }
    let value = String(line.dropFirst(field.count + 1).trimmingPrefix(" "))
    switch field {
    case "event": name = value
    // A node sends its JSON in one line, so there are no lines to join.
    case "data": data = value
    default: break
    }
    return nil
  }
}
