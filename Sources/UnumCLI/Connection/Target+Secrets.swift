// Loads a target's token and certificates into a client.

import UnumClient
import UnumHTTP
import UnumText

extension Target {
  /// Loads the token and the CA certificates into the client, and returns the reloaders of their files. The asked node's
  /// certificates are skipped after any error, because only a command that contacts other members needs them.
  func loadSecrets(into client: ClusterClient) throws(ConfigurationError) -> [FileReloader] {
    let directory = try secretsDirectory.map(SecretsDirectory.init)
    let directoryAuthorities = directory?.trustedFile()
    let tokens = try tokens()
    let authorities = try namedAuthorities(for: client)
    if let directoryAuthorities { try Self.requireTLS(of: client, given: directoryAuthorities.given) }
    var reloaders: [FileReloader] = []
    if let tokens { reloaders.append(try Self.load(tokens, with: client.useToken)) }
    if let authorities {
      reloaders.append(try Self.load(authorities, with: client.useAuthorities))
    } else if let directory {
      reloaders.append(try Self.loadAuthorities(directoryAuthorities, of: directory, into: client))
    }
    if !client.hasCertificates, let content = try? askedNode?.authorities?.read() {
      try? client.useTrustedFileOfDirectory(content)
    }
    return reloaders
  }

  /// Throws if `--token-file` or `--ca-file` is unusable. Reads no file.
  func checkFileOptions(for client: ClusterClient) throws(ConfigurationError) {
    _ = try tokenFile?.file(of: .tokens)
    _ = try namedAuthorities(for: client)
  }

  private func namedAuthorities(for client: ClusterClient) throws(ConfigurationError) -> SecretFile? {
    guard let file = try caFile?.file(of: .certificates) else { return nil }
    try Self.requireTLS(of: client, given: file.given)
    return file
  }

  /// Refuses cleartext except on loopback: a user with a CA expects TLS, and a forgotten `https://` exposes the token.
  private static func requireTLS(of client: ClusterClient, given: String) throws(ConfigurationError) {
    guard let plain = client.cleartextAddresses.first else { return }
    throw ConfigurationError(
      given: given, problem: "the address \(plain) would be asked without TLS",
      remedy: "give https://<host>:<port>, with the port of the node's --https")
  }

  private static func load(
    _ file: SecretFile, with use: @escaping @Sendable (SecretFile.Content) throws(ConfigurationError) -> Void
  ) throws(ConfigurationError) -> FileReloader {
    let content = try file.read()
    try use(content)
    return FileReloader(file.kind.rawValue, singleFile: content, apply: use)
  }

  /// Loads the directory's trusted file, if it has one. At each poll the reloader chooses between `ca.crt` and
  /// `tls.crt` again, as a new process would.
  private static func loadAuthorities(
    _ trusted: SecretFile?, of directory: SecretsDirectory, into client: ClusterClient
  )
    throws(ConfigurationError) -> FileReloader
  {
    var inUse: [SecretFile.Content] = []
    if let content = try trusted?.read() {
      try client.useTrustedFileOfDirectory(content)
      inUse = [content]
    }
    let choose: FileReloader.Choice = { filesInUse in
      guard let file = directory.trustedFile(inUse: filesInUse.first) else { return [] }
      return [file]
    }
    let name = SecretFile.Kind.certificates.rawValue
    return FileReloader(name, inUse: inUse, choose: choose) { contents throws(ConfigurationError) in
      let content = contents[0]
      try requireTLS(of: client, given: content.file.given)
      try client.useTrustedFileOfDirectory(content)
    }
  }
}

extension ClusterClient {
  fileprivate func useToken(in content: SecretFile.Content) throws(ConfigurationError) {
    let tokens = try content.tokens()
    do {
      try replaceToken(with: tokens.strongest, isShared: tokens.isShared)
    } catch {
      throw ConfigurationError(given: content.file.given, problem: "\(error)", remedy: "make another token")
    }
  }

  fileprivate func useAuthorities(in content: SecretFile.Content) throws(ConfigurationError) {
    do { try replaceAuthorities(with: content.text) } catch { throw content.certificateError }
  }

  /// Uses the `ca.crt` or the `tls.crt` of a secrets directory.
  fileprivate func useTrustedFileOfDirectory(_ content: SecretFile.Content) throws(ConfigurationError) {
    let isNodeChain = content.file.path.hasSuffix(SecretsDirectory.Entry.certificate.rawValue)
    guard isNodeChain else { return try useAuthorities(in: content) }
    do { try replaceAuthorities(withNodeChain: content.text) } catch { throw content.certificateError }
  }
}

extension SecretFile.Content {
  fileprivate var certificateError: ConfigurationError {
    ConfigurationError(given: file.given, problem: PEMText(text).problem, remedy: "name a file in PEM format")
  }
}
