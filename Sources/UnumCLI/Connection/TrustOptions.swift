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
      "Use the tokens in this directory, and for https its ca.crt, or else its tls.crt.", valueName: "dir"),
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
    guard cluster == nil, ClusterClient.named(addresses).isEmpty else { return }
    let names = Set(LocalNode.all.map(\.cluster)).sorted()
    guard names.count > 1 else { return }
    throw ConfigurationError(
      given: LocalNode.directory, problem: "this machine has the clusters \(names.joined(separator: ", "))",
      remedy: "say which one to write to with --cluster")
  }

  private var givenDirectory: OptionValue? {
    Self.given(secretsDir, "--secrets-dir", or: "UNUM_SECRETS_DIR")
  }

  /// Loads the files only if a flag names one, for a request that needs no token. Variables may be for other nodes.
  func loadIfTyped(into client: ClusterClient) throws(ConfigurationError) {
    if (secretsDir ?? tokenFile ?? caFile) != nil { _ = try load(into: client) }
  }

  /// Loads the token and the CA certificates into the client, and returns the reloaders of their files.
  /// - Parameter node: has the tokens and the certificates, if no option or variable names any. Tokens are left out if
  ///   this user may not read them, because the request may need none. Certificates are left out for any fault, because
  ///   only a command that asks other members needs them.
  func load(into client: ClusterClient, defaultsOf node: LocalNode? = nil) throws(ConfigurationError) -> [FileReloader]
  {
    let directory = try givenDirectory.map(SecretsDirectory.init)
    let trusted = directory?.trustedFile()
    let (tokens, authorities) = try namedFiles(for: client)
    if let trusted { try Self.requireTLS(of: client, given: trusted.given) }
    var followed: [FileReloader] = []
    if let file = tokens ?? directory?.file(.tokens) ?? node?.tokens?.unlessDenied {
      followed.append(try Self.load(file, with: client.useToken))
    }
    if let authorities {
      followed.append(try Self.load(authorities, with: client.useAuthorities))
    } else if let directory {
      followed.append(try Self.load(trusted, of: directory, into: client))
    }
    if !client.hasAuthorities, let content = try? node?.authorities?.read() {
      try? client.useAuthorities(in: content)
    }
    return followed
  }

  /// The single files that options or variables name. It reads none, so an error is one of the options.
  @discardableResult
  func namedFiles(for client: ClusterClient) throws(ConfigurationError) -> (
    tokens: SecretFile?, authorities: SecretFile?
  ) {
    let tokens = try single(tokenFile, "--token-file", or: "UNUM_TOKEN_FILE")?.file(of: .tokens)
    let authorities = try single(caFile, "--ca-file", or: "UNUM_CA_FILE")?.file(of: .certificates)
    if let authorities { try Self.requireTLS(of: client, given: authorities.given) }
    return (tokens, authorities)
  }

  /// The flag or variable for one file. A typed `--secrets-dir` overrides the variable, which may be a leftover.
  private func single(_ path: String?, _ flag: String, or variable: String) -> OptionValue? {
    path == nil && secretsDir != nil ? nil : Self.given(path, flag, or: variable)
  }

  /// Refuses cleartext except on loopback: a user with a CA expects TLS, and a forgotten `https://` exposes the token.
  private static func requireTLS(of client: ClusterClient, given: String) throws(ConfigurationError) {
    guard let plain = client.cleartextAddresses.first else { return }
    throw ConfigurationError(
      given: given, problem: "\(plain) would be asked without TLS",
      remedy: "give https://<host>:<port>, with the port of the node's --https")
  }

  private static func given(_ path: String?, _ flag: String, or variable: String)
    -> OptionValue?
  {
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

  /// Loads the directory's trusted file, if it has one. The reloader chooses again each time, as a new process would.
  private static func load(_ trusted: SecretFile?, of directory: SecretsDirectory, into client: ClusterClient)
    throws(ConfigurationError) -> FileReloader
  {
    let content = try trusted?.read()
    if let content { try client.useAuthorities(in: content) }
    return FileReloader(SecretFile.Kind.certificates.rawValue, inUse: [content].compactMap(\.self)) { inUse in
      [directory.trustedFile(inUse: inUse.first)].compactMap(\.self)
    } apply: { new throws(ConfigurationError) in
      try requireTLS(of: client, given: new[0].file.given)
      try client.useAuthorities(in: new[0])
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
    do {
      try replaceAuthorities(with: content.text)
    } catch {
      throw ConfigurationError(
        given: content.file.given, problem: "no certificate can be read from it", remedy: "name a file in PEM format")
    }
  }
}
