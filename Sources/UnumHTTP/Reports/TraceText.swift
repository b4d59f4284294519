import Unum
import UnumText

/// `/trace`: what a node did lately, and why. A busy node's trace has a hundred megabytes, so it is streamed.
enum TraceText {
  static func response(_ trace: Trace, about memberName: String?, _ format: ResponseFormat) -> RouteResponse {
    let mediaType = format == .text ? RouteResponse.plainText : "application/json"
    var response = RouteResponse(type: mediaType)
    response.stream = { write in
      switch format {
      case .text: try await writeText(of: trace, about: memberName, with: write)
      case .json: try await writeJSON(of: trace, with: write)
      }
    }
    return response
  }

  @concurrent private static func writeText(
    of trace: Trace, about memberName: String?, with write: RouteResponse.Writer
  ) async throws {
    var isEmpty = true
    while let lines = trace.nextLines() {
      if !lines.isEmpty { isEmpty = false }
      let text = lines.map { line in
        let mark = line.mark.isEmpty ? "  " : line.mark
        return "\(Timestamp.text(microseconds: line.time)) \(mark) \(UntrustedText.visible(line.text, limit: .max))\n"
      }
      try await write(text.joined())
    }
    if isEmpty, let memberName {
      try await write(
        "Nothing in this time mentions \(UntrustedText.name(memberName)); /members lists the names and addresses.\n")
    }
    let summary = trace.finish()
    let end =
      summary.isExact ? "ended in the node's own state" : "ENDED IN A DIFFERENT STATE from the node: please report this"
    try await write(
      "\n\(summary.events) events, replayed in \(summary.time.inMilliseconds) ms; the replay \(end).\n")
  }

  /// Writes one JSON object in pieces: the array `lines`, and then the fields of the summary.
  @concurrent private static func writeJSON(of trace: Trace, with write: RouteResponse.Writer) async throws {
    try await write(#"{"lines":["#)
    var separator = ""
    while let lines = trace.nextLines() {
      guard !lines.isEmpty else { continue }
      let objects = lines.map { line in
        let direction =
          switch line.mark {
          case "<<": "in"
          case ">>": "out"
          default: "none"
          }
        return ["time": Timestamp.text(microseconds: line.time), "direction": direction, "text": line.text]
      }
      let arrayWithoutBrackets = JSON.text(objects).dropFirst().dropLast()
      try await write(separator + arrayWithoutBrackets)
      separator = ","
    }
    let summary = trace.finish()
    let end = JSON.TraceEnd(events: summary.events, tookMs: summary.time.milliseconds, exact: summary.isExact)
    let endWithoutOpeningBrace = JSON.text(end).dropFirst()
    try await write("]," + endWithoutOpeningBrace + "\n")
  }
}
