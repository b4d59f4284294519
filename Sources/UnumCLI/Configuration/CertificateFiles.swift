// The TLS certificate and private key files, which must be given together.

import UnumHTTP

struct CertificateFiles: Sendable {
  var chain: SecretFile?
  var key: SecretFile?

  /// Reads the chain's file and the key's, in that order; nil if there are none.
  func read() throws(ConfigurationError) -> [SecretFile.Content]? {
    guard let chain, let key else { return nil }
    return [try chain.read(), try key.read()]
  }

  /// Parses the two files that `read` has returned.
  static func parse(_ pair: [SecretFile.Content]) throws(ConfigurationError) -> ServerCertificate {
    do {
      return try ServerCertificate(chain: pair[0].text, key: pair[1].text)
    } catch {
      throw explain(error, in: pair)
    }
  }

  /// Names the file that an error is about.
  static func explain(_ error: ServerCertificate.LoadError, in pair: [SecretFile.Content]) -> ConfigurationError {
    ConfigurationError(given: pair[error.isOfKey ? 1 : 0].file.given, problem: error.problem, remedy: error.remedy)
  }
}

extension OptionSources {
  /// Requires all TLS options or none. `--secrets-dir` stands in for the two files.
  func checkTLS(among settings: [Setting]) throws(ConfigurationError) {
    let options = settings.filter { Setting.tls.map(\.name).contains($0.name) }
    let hasDirectory = given(Setting.named("secrets-dir")) != nil
    let needed = options.filter { !hasDirectory || $0.value != .file }
    let missing = needed.filter { given($0) == nil }.map { "\($0.flag) (\($0.variable))" }
    guard !missing.isEmpty, let first = options.compactMap(given).first else { return }
    throw first.error(
      "TLS also needs \(missing.joined(separator: " and "))",
      remedy: hasDirectory ? "give both, or neither" : "give all three, or none")
  }
}
