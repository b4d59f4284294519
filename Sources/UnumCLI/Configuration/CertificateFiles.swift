// The two files of TLS: read at the start, and again on SIGHUP.

import UnumHTTP

/// Where a node finds its certificate and its private key.
struct CertificateFiles: Sendable {
  var chain: SecretFile?
  var key: SecretFile?

  /// The files' current content; nil if there are none.
  func read() throws(ConfigurationError) -> ServerCertificate? {
    guard let chain, let key else { return nil }
    let texts = (chain: try chain.text(), key: try key.text())
    do {
      return try ServerCertificate(
        chain: String(decoding: texts.chain, as: UTF8.self), key: String(decoding: texts.key, as: UTF8.self))
    } catch {
      throw ConfigurationError(given: (error.isOfKey ? key : chain).given, problem: error.problem, remedy: error.remedy)
    }
  }
}

extension GivenOptions {
  /// Refuses some of the options of TLS without the others.
  func checkTLS(among settings: [Setting]) throws(ConfigurationError) {
    let options = settings.filter { Setting.tls.map(\.name).contains($0.name) }
    let missing = options.filter { given($0) == nil }.map { "\($0.flag) (\($0.variable))" }
    guard !missing.isEmpty, let first = options.compactMap(given).first else { return }
    throw first.error("TLS also needs \(missing.joined(separator: " and "))", remedy: "give all three, or none")
  }
}
