// What `unum get`, `set`, `watch` and `members` share. They are the HTTP interface for shells.
//
// They do what curl cannot: they try the next node when one does not answer, and keep a session file, so that a client
// that changes nodes never sees an older value. The user names that file. Rejected: one that is always there. A new cluster at
// the same address would get back the value of the old one.

import Agent
import ArgumentParser
import Gossip
import Platform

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

  /// Commands may run at the same time.
  private static func temporary(_ session: String) -> String { "\(session).\(CurrentProcess.identifier)" }

  private var sessionFile: String? {
    let file = session ?? CurrentProcess.variable("UNUM_SESSION")
    return file == "" ? nil : file
  }

  /// The stamp in the session file; nil without one.
  func seen() throws -> Stamp? {
    guard let session = sessionFile else { return nil }
    let file: StoredFile
    do {
      file = try StoredFile(session, isNew: false)
    } catch {
      guard error != .noFile else { return nil }
      throw OutputFailure(option: "session file", path: session, error: error)
    }
    defer { file.shut() }
    let text = String(decoding: (try? file.content(limit: 64)) ?? [], as: UTF8.self)
    guard let stamp = Stamp(text: String(text.prefix { !$0.isNewline })) else {
      throw ConfigurationError(
        given: "session file \(session)", problem: "has no stamp such as 7.5", remedy: "name another file, or remove it"
      )
    }
    return stamp
  }

  /// If the session cannot be kept, this fails before anything is written to a node.
  private func checkSession() throws {
    guard let session = sessionFile else { return }
    do {
      try StoredFile(ClientOptions.temporary(session), isNew: true).shut()
      Directory.remove(ClientOptions.temporary(session))
    } catch {
      throw OutputFailure(option: "session file", path: session, error: error)
    }
  }

  /// The path with these parameters and what the session knows.
  func target(_ path: String, _ parameters: [String] = []) throws -> String {
    let all = parameters + (try seen().map { ["seen=\($0.text)"] } ?? []) + (json ? ["format=json"] : [])
    return all.isEmpty ? path : path + "?" + all.joined(separator: "&")
  }

  /// Keeps a stamp, unless the session has a greater one.
  func keep(_ stamp: Stamp?) throws {
    guard let session = sessionFile, let stamp, try seen().map({ $0 < stamp }) ?? true else { return }
    do {
      let file = try StoredFile(ClientOptions.temporary(session), isNew: true)
      defer { file.shut() }
      try file.write(Array("\(stamp.text)\n".utf8), at: 0)
      try Directory.rename(ClientOptions.temporary(session), to: session)
    } catch {
      Directory.remove(ClientOptions.temporary(session))
      throw OutputFailure(option: "session file", path: session, error: error)
    }
  }

  /// Asks, prints the answer, and ends with the right status.
  func run(_ client: NodeClient, _ method: String, _ target: String, within time: Duration = .seconds(5)) async throws {
    try checkSession()
    let (head, body) = try await ClientOptions.orEnd { () throws(ClientFailure) in
      try await client.ask(method, target, within: time)
    }
    // Even if too few members hold the write, it is written.
    try keep(head.stamp)
    let text = body.hasSuffix("\n") ? String(body.dropLast()) : body
    guard head.status == 200 else {
      if json { Terminal.say(text) } else { Terminal.complain(text) }
      throw ExitCode(1)
    }
    try Terminal.answer(text)
  }

  /// If no node answered, says so and ends.
  static func orEnd<Result>(_ ask: () async throws(ClientFailure) -> Result) async throws -> Result {
    do {
      return try await ask()
    } catch {
      Terminal.complain(error.description)
      throw ExitCode(2)
    }
  }
}
