// Whom a client command trusts, and its credentials: the cluster's name, the CA certificates for https, and a token.

import ArgumentParser
import UnumClient
import UnumHTTP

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

  /// The node to ask if no address is given.
  var localNode: LocalNode? { LocalNode.find(cluster: cluster) }

  /// Refuses an ambiguous write: this machine runs several clusters, and the default port reaches only one of them.
  func requireOneCluster(given addresses: [String]) throws(ConfigurationError) {
    guard cluster == nil, ClusterClient.explicitAddresses(addresses).isEmpty else { return }
    let names = Set(LocalNode.all.map(\.cluster)).sorted()
    guard names.count > 1 else { return }
    let choice = names.map { "--cluster \($0)" }.joined(separator: " or ")
    throw ConfigurationError(
      given: LocalNode.directory, problem: "this host has \(names.count) clusters", remedy: "add \(choice)")
  }

  private var givenDirectory: OptionValue? {
    Self.optionValue(secretsDir, "--secrets-dir", or: "UNUM_SECRETS_DIR")
  }

  /// Loads the token and the certificates only if a flag asks for them. Use it for a request that needs no token.
  /// Environment variables alone do not count, because they may be meant for other nodes.
  func loadIfNamedByFlag(into client: ClusterClient) throws(ConfigurationError) {
    let hasFlag = secretsDir != nil || tokenFile != nil || caFile != nil
    if hasFlag { _ = try load(into: client) }
  }

  /// Loads the token and the CA certificates into the client, and returns the reloaders of their files.
  /// - Parameter node: supplies the tokens and the certificates, if no option or variable names any. Its tokens are
  ///   skipped if this user may not read them, because the request may need none. Its certificates are skipped after
  ///   any error, because only a command that contacts other members needs them.
  func load(into client: ClusterClient, defaultsOf node: LocalNode? = nil) throws(ConfigurationError) -> [FileReloader]
  {
    let directory = try givenDirectory.map(SecretsDirectory.init)
    let directoryAuthorities = directory?.trustedFile()
    let (tokens, authorities) = try namedFiles(for: client)
    if let directoryAuthorities { try Self.requireTLS(of: client, given: directoryAuthorities.given) }
    var reloaders: [FileReloader] = []
    let explicitTokens = tokens ?? directory?.file(.tokens)
    if let file = explicitTokens ?? node?.accessibleTokens {
      reloaders.append(try Self.load(file, with: client.useToken))
    }
    if let authorities {
      reloaders.append(try Self.load(authorities, with: client.useAuthorities))
    } else if let directory {
      reloaders.append(try Self.loadAuthorities(directoryAuthorities, of: directory, into: client))
    }
    if !client.hasCertificates, let content = try? node?.authorities?.read() {
      try? client.useTrustedFileOfDirectory(content)
    }
    return reloaders
  }

  /// Throws if `--token-file` or `--ca-file` is unusable. Reads no file.
  func checkFileOptions(for client: ClusterClient) throws(ConfigurationError) { _ = try namedFiles(for: client) }

  /// The files of `--token-file` and `--ca-file`, or of their variables.
  private func namedFiles(for client: ClusterClient) throws(ConfigurationError) -> (
    tokens: SecretFile?, authorities: SecretFile?
  ) {
    let tokens = try fileOption(tokenFile, "--token-file", or: "UNUM_TOKEN_FILE")?.file(of: .tokens)
    let authorities = try fileOption(caFile, "--ca-file", or: "UNUM_CA_FILE")?.file(of: .certificates)
    if let authorities { try Self.requireTLS(of: client, given: authorities.given) }
    return (tokens, authorities)
  }

  /// The flag or variable for one file. The flag `--secrets-dir` overrides the variable, which may be outdated.
  private func fileOption(_ path: String?, _ flag: String, or variable: String) -> OptionValue? {
    if path == nil, secretsDir != nil { return nil }
    return Self.optionValue(path, flag, or: variable)
  }

  /// Refuses cleartext except on loopback: a user with a CA expects TLS, and a forgotten `https://` exposes the token.
  private static func requireTLS(of client: ClusterClient, given: String) throws(ConfigurationError) {
    guard let plain = client.cleartextAddresses.first else { return }
    throw ConfigurationError(
      given: given, problem: "the address \(plain) would be asked without TLS",
      remedy: "give https://<host>:<port>, with the port of the node's --https")
  }

  /// The flag's path if it was given, or else the variable's.
  private static func optionValue(_ path: String?, _ flag: String, or variable: String) -> OptionValue? {
    if let path { return OptionValue(path, from: .flag(flag), mayBeSecret: true) }
    guard let path = CurrentProcess.nonEmptyVariable(variable) else { return nil }
    return OptionValue(path, from: .variable(variable), mayBeSecret: true)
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
    do { try replaceAuthorities(with: content.text) } catch { throw content.file.noCertificateError }
  }

  /// Uses the `ca.crt` or the `tls.crt` of a secrets directory.
  fileprivate func useTrustedFileOfDirectory(_ content: SecretFile.Content) throws(ConfigurationError) {
    let isNodeChain = content.file.path.hasSuffix(SecretsDirectory.Entry.certificate.rawValue)
    guard isNodeChain else { return try useAuthorities(in: content) }
    do { try replaceAuthorities(withNodeChain: content.text) } catch { throw content.file.noCertificateError }
  }
}

extension SecretFile {
  fileprivate var noCertificateError: ConfigurationError {
    ConfigurationError(given: given, problem: "no certificate can be read from it", remedy: "name a file in PEM format")
  }
}
