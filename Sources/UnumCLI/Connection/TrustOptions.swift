// Whom a client command trusts, and its credentials: the cluster's name, the CA certificates for https, and a token.

import ArgumentParser
import UnumClient

/// The options of every command that takes addresses.
struct TrustOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Use only this cluster; without an address, its node on this machine.", valueName: "name"),
    completion: .nothing)
  var cluster: String?
  @Option(
    help: ArgumentHelp(
      "Use this directory's tokens; for https, trust its ca.crt, or else a self-signed tls.crt.", valueName: "dir"),
    completion: .directory)
  private var secretsDir: String?
  @Option(
    help: ArgumentHelp("Send the token with the widest scope in this token file.", valueName: "file"),
    completion: .file())
  private var tokenFile: String?
  @Option(
    help: ArgumentHelp(
      "For https, trust the certificates in this file (PEM), and not the system's.", valueName: "file"),
    completion: .file())
  private var caFile: String?

  /// The flags that name secrets, by their names without dashes.
  var secretFlags: [String: String] {
    var flags: [String: String] = [:]
    flags[Setting.Client.secretsDirectory.name] = secretsDir
    flags[Setting.Client.tokenFile.name] = tokenFile
    flags[Setting.Client.caFile.name] = caFile
    return flags
  }

  /// Runs a command with a client for these addresses.
  func withClient(_ addresses: [String], _ command: (ClusterClient) async throws -> Void) async throws {
    try await ClientSetup(Target(addresses, flags: self)).runCommand(command)
  }
}
