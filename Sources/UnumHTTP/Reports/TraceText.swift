import Unum
import UnumText

/// `/trace`: what a node did lately, and why. A busy node's trace has a hundred megabytes, so it is streamed.
enum TraceText {
  static func response(_ trace: Trace, about member: String?, _ format: ResponseFormat) -> RouteResponse {
    var response = RouteResponse(type: format == .text ? RouteResponse.plainText : "application/json")
    response.stream = { write in
      switch format {
      case .text: try await writeText(of: trace, about: member, with: write)
      case .json: try await writeJSON(of: trace, with: write)
      }
    }
    return response
  }

  @concurrent private static func writeText(
    of trace: Trace, about member: String?, with write: RouteResponse.Writer
  ) async throws {
    var isEmpty = true
    while let lines = trace.nextLines() {
      isEmpty = isEmpty && lines.isEmpty
      let text = lines.map { line in
        let mark = line.mark.isEmpty ? "  " : line.mark
        return "\(Timestamp.text(microseconds: line.time)) \(mark) \(UntrustedText.visible(line.text, limit: .max))\n"
      }
      try await write(text.joined())
    }
    if isEmpty, let member {
      try await write(
        "Nothing in this time mentions \(UntrustedText.name(member)); /members lists the names and addresses.\n")
    }
    let summary = trace.finish()
    let end =
      summary.isExact ? "ended in the node's own state" : "ENDED IN A DIFFERENT STATE from the node: please report this"
    try await write(
      "\n\(summary.events) events, replayed in \(summary.time.inMilliseconds) ms; the replay \(end).\n")
  }

  /// Writes one JSON object in pieces: the lines without their brackets, and the summary without its first brace.
  @concurrent private static func writeJSON(of trace: Trace, with write: RouteResponse.Writer) async throws {
    try await write(#"{"lines":["#)
    var comma = ""
    while let lines = trace.nextLines() {
      guard !lines.isEmpty else { continue }
      let objects = lines.map { line in
        let direction = line.mark == "<<" ? "in" : line.mark == ">>" ? "out" : "none"
        return ["time": Timestamp.text(microseconds: line.time), "direction": direction, "text": line.text]
      }
      try await write(comma + JSON.text(objects).dropFirst().dropLast())
      comma = ","
    }
    let summary = trace.finish()
    let end = JSON.TraceEnd(events: summary.events, tookMs: summary.time.milliseconds, exact: summary.isExact)
    try await write("]," + JSON.text(end).dropFirst() + "\n")
  }
}
