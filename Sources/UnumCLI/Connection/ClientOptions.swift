// Options shared by the client commands, which wrap `UnumClient` for the shell.

import ArgumentParser
import UnumClient
import UnumText

/// The options of `get`, `set`, `add`, `watch` and `members`. `TrustOptions` stands beside this group, and not in it:
/// in a debug build, each level of groups quadruples ArgumentParser's checks.
struct ClientOptions: ParsableArguments {
  @Flag(help: "Print JSON.") var json = false

  /// The part of the help that all client commands share.
  static let commonHelp = """
    An address is host, host:port, :port, or an http or https URL. Given several, the command prefers a node that is \
    connected to its cluster. Given none, it uses UNUM_ADDR, or else the local node, or else 127.0.0.1:8080. It finds \
    the local node and its secrets through /etc/default or the node's environment variables.

    UNUM_SECRETS_DIR, UNUM_TOKEN_FILE and UNUM_CA_FILE set the defaults of --secrets-dir, --token-file and --ca-file.

    The exit status is 0 on success, 1 if a node refuses or is not ready, 2 if no node answers, and 64 for a usage \
    error.
    """

  func refuseJSON(withETag etag: Bool) throws(ConfigurationError) {
    guard etag, json else { return }
    throw ConfigurationError(given: "--etag", problem: "cannot be used with --json", remedy: "give only one of them")
  }

  /// The line to print: the value, or with `--json` the node's whole response, and its state.
  func line(
    valueOf stamp: Stamp, orJSONOf response: some Encodable, state: Readiness? = nil
  ) -> String {
    guard json else { return "\(stamp.value)" }
    return JSON.text(merging: response, state.map { ["state": $0] })
  }
}
