// The TLS certificate and private key files, which must be given together.

import UnumHTTP

struct CertificateFiles: Sendable {
  var chain: SecretFile?
  var key: SecretFile?

  /// What the two files held at one moment.
  struct Contents: Sendable {
    let chain: SecretFile.Content
    let key: SecretFile.Content

    func parse() throws(ConfigurationError) -> ServerCertificate {
      do {
        return try ServerCertificate(chain: chain.text, key: key.text)
      } catch {
        throw explain(error)
      }
    }

    /// Names the file that an error is about.
    func explain(_ error: ServerCertificate.LoadError) -> ConfigurationError {
      let file = error.isOfKey ? key.file : chain.file
      return ConfigurationError(given: file.given, problem: error.problem, remedy: error.remedy)
    }

    /// Makes a reloader that calls `apply` when either file has changed.
    func reloader(apply: @escaping @Sendable (Contents) throws(ConfigurationError) -> Void) -> FileReloader {
      FileReloader("certificate", inUse: [chain, key]) { files throws(ConfigurationError) in
        try apply(Contents(chain: files[0], key: files[1]))
      }
    }
  }

  /// Reads both files; nil if there are none.
  func read() throws(ConfigurationError) -> Contents? {
    guard let chain, let key else { return nil }
    return Contents(chain: try chain.read(), key: try key.read())
  }
}

extension OptionSources {
  /// Requires all TLS options or none. `--secrets-dir` stands in for the two files.
  func checkTLS(among settings: [Setting]) throws(ConfigurationError) {
    let tlsNames = Setting.tls.map(\.name)
    let tlsSettings = settings.filter { tlsNames.contains($0.name) }
    guard let givenOption = tlsSettings.compactMap(given).first else { return }
    let hasDirectory = given(.secretsDirectory) != nil
    var missing = tlsSettings.filter { given($0) == nil }
    if hasDirectory { missing.removeAll { $0.value == .file } }
    guard !missing.isEmpty else { return }
    let missingNames = missing.map(\.fullName).joined(separator: " and ")
    let remedy = hasDirectory ? "give both, or neither" : "give all three, or none"
    throw givenOption.error("TLS also needs \(missingNames)", remedy: remedy)
  }
}
