// The credentials of a client command: its token, and the CA certificates for https.

import ArgumentParser
import UnumClient
import UnumHTTP

/// The options of every command that takes addresses.
struct TrustOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp("Send the token with the widest scope in this token file.", valueName: "file"),
    completion: .file())
  var tokenFile: String?
  @Option(
    help: ArgumentHelp(
      "For https, trust the certificates in this file (PEM), and not the system's.", valueName: "file"),
    completion: .file())
  private var caFile: String?

  /// Loads the files into the client, and returns their reloaders.
  func load(into client: ClusterClient) throws(ConfigurationError) -> [FileReloader] {
    var followed: [FileReloader] = []
    if let file = try Self.given(tokenFile, "--token-file", or: "UNUM_TOKEN_FILE")?.file(of: .tokens) {
      followed.append(try Self.load(file, with: client.useToken))
    }
    if let file = try Self.given(caFile, "--ca-file", or: "UNUM_CA_FILE")?.file(of: .certificates) {
      followed.append(try Self.load(file, with: client.useAuthorities))
    }
    return followed
  }

  private static func given(_ path: String?, _ flag: String, or variable: String) -> OptionValue? {
    if let path { return OptionValue(path, from: .flag(flag), mayBeSecret: true) }
    guard let path = CurrentProcess.variable(variable), !path.isEmpty else { return nil }
    return OptionValue(path, from: .variable(variable), mayBeSecret: true)
  }

  private static func load(
    _ file: SecretFile, with use: @escaping @Sendable (SecretFile.Content) throws(ConfigurationError) -> Void
  ) throws(ConfigurationError) -> FileReloader {
    let content = try file.read()
    try use(content)
    return FileReloader(file.kind.rawValue, inUse: [content]) { new throws(ConfigurationError) in try use(new[0]) }
  }

  /// A user who gives `--ca-file` expects TLS. A forgotten `https://` must not send the token in cleartext.
  func checkIsUsed(for addresses: [String]) throws(ConfigurationError) {
    guard let caFile, let plain = addresses.first(where: { !$0.hasPrefix("https://") }) else { return }
    throw ConfigurationError(
      given: "--ca-file \(caFile)", problem: "\(plain) does not use TLS",
      remedy: "give addresses such as https://node1:8443")
  }
}

extension ClusterClient {
  fileprivate func useToken(in content: SecretFile.Content) throws(ConfigurationError) {
    let token = try content.tokens().strongest
    do {
      try replaceToken(with: token)
    } catch {
      throw ConfigurationError(given: content.file.given, problem: "\(error)", remedy: "make another token")
    }
  }

  fileprivate func useAuthorities(in content: SecretFile.Content) throws(ConfigurationError) {
    do {
      try replaceAuthorities(with: content.text)
    } catch {
      throw ConfigurationError(
        given: content.file.given, problem: "no certificate can be read from it", remedy: "name a file in PEM format")
    }
  }
}
