// `/trace`: what a node did lately, and why.

import UnumCore

/// Writes traces out.
enum TraceText {
  static func answer(_ answer: ReplayAnswer, form: Form) -> HTTPAnswer {
    switch answer {
    case .done(let replay):
      switch form {
      case .text: .text(text(replay), fields: HTTPAnswer.noStore)
      case .json: .json(json(replay), fields: HTTPAnswer.noStore)
      }
    case .busy:
      HTTPAnswer(
        HTTPError(
          .tooManyRequests, "This node is making another trace; try again in a second.", route: .trace, form: form,
          retryAfter: 1))
    case .off:
      HTTPAnswer(
        HTTPError(
          .unavailable, "This node records nothing: it runs with --trace-memory 0 (TRACE_MEMORY).", route: .trace,
          form: form))
    }
  }

  /// The error for a client on another machine. Traces show who said what to whom, so they are for the node's
  /// operators.
  static func onlyHere(form: Form) -> HTTPError {
    HTTPError(
      .forbidden,
      "Only this node's own machine may ask for traces; start the node with --trace-from any (TRACE_FROM) to show them to all.",
      route: .trace, form: form)
  }

  private static func text(_ replay: Replay) -> String {
    let lines = replay.lines.map { line in
      let mark = line.mark.isEmpty ? "  " : line.mark
      return "\(Timestamp.text(microseconds: line.time)) \(mark) \(ForeignText.visible(line.text, limit: .max))\n"
    }
    let end =
      replay.isExact ? "ended in the node's own state" : "ENDED IN A DIFFERENT STATE from the node: please report this"
    return lines.joined()
      + "\n\(replay.events) events, replayed in \(replay.time.inMilliseconds) ms; the replay \(end).\n"
  }

  private static func json(_ replay: Replay) -> String {
    let lines = replay.lines.map { line in
      let direction = line.mark == "<<" ? "in" : line.mark == ">>" ? "out" : "none"
      return JSON.object([
        ("time", JSON.string(Timestamp.text(microseconds: line.time))), ("direction", JSON.string(direction)),
        ("text", JSON.string(line.text)),
      ])
    }
    return JSON.object([
      ("events", JSON.integer(replay.events)), ("took_ms", JSON.milliseconds(replay.time)),
      ("exact", replay.isExact ? "true" : "false"), ("lines", JSON.array(lines)),
    ])
  }
}
