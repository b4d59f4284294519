// What `unum get`, `set`, `watch` and `members` share. They are the HTTP interface for shells.
//
// They do what curl cannot: they try the next node when one does not answer, and keep a session file, so that a client
// that switches nodes never sees an older value. The user names that file. Rejected: a default session file, through
// which a new cluster at the same address would get back the value of the old one.

import ArgumentParser
import Unum
import UnumCore

/// The options that all of them have.
struct ClientOptions: ParsableArguments {
  @Flag(help: "Print JSON, as the node sends it.") var json = false
  @Option(
    help: ArgumentHelp(
      "Remember the last value in this file; later commands never show an older one.", valueName: "file"),
    completion: .file())
  private var session: String?

  static let statuses = """
    Addresses are host or host:port; the next one is asked when one does not answer.
    Default: UNUM_ADDR, else 127.0.0.1:8080. If nodes want a token, UNUM_TOKEN_FILE
    names a file with one, as in --token-file. UNUM_SESSION stands in for --session.

    The exit status is 0 on success, 1 if a node refuses, and 2 if no node answers.
    """

  private var sessionFile: SessionFile? {
    guard let path = session ?? CurrentProcess.variable("UNUM_SESSION"), !path.isEmpty else { return nil }
    return SessionFile(path: path)
  }

  /// The stamp in the session file; nil without one. If the session file cannot be used, this fails before a node is
  /// asked.
  func seen() throws -> Stamp? { try sessionFile?.merge(nil) }

  /// The path, with these parameters and the session's stamp.
  func target(_ path: String, _ parameters: [String] = []) throws -> String {
    let all = parameters + (try seen().map { ["seen=\($0.text)"] } ?? []) + (json ? ["format=json"] : [])
    return all.isEmpty ? path : path + "?" + all.joined(separator: "&")
  }

  /// Keeps a stamp, unless the session has a greater one.
  func keep(_ stamp: Stamp?) throws { if let stamp { try sessionFile?.merge(stamp) } }

  /// Sends the request, prints the answer, and exits with the right status.
  func run(_ client: NodeClient, _ method: String, _ target: String, within time: Duration = .seconds(5)) async throws {
    let (head, body) = try await ClientOptions.orEnd { () throws(ClientFailure) in
      try await client.ask(method, target, within: time)
    }
    // Even if too few members hold the write, it is written.
    do {
      try keep(head.stamp)
    } catch {
      if method == "POST" { Terminal.complain("the value is written, but the session does not know it") }
      throw error
    }
    let text = body.hasSuffix("\n") ? String(body.dropLast()) : body
    guard head.status == 200 else {
      if json { Terminal.say(text) } else { Terminal.complain(text) }
      throw ExitCode(1)
    }
    try Terminal.answer(text)
  }

  /// Runs the request. If no node answers, says so and exits.
  static func orEnd<Result>(_ ask: () async throws(ClientFailure) -> Result) async throws -> Result {
    do {
      return try await ask()
    } catch {
      Terminal.complain(error.description)
      throw ExitCode(2)
    }
  }
}
