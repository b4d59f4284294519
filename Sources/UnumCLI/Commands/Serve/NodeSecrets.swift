// Loads a node's tokens, keys and certificate from their files: into its configuration, later into the running node.

import Logging
import NIOConcurrencyHelpers
import Unum
import UnumHTTP

/// The content of a node's secret files at its start.
struct NodeSecrets {
  private let tokens: SecretFile.Content?
  private let keys: SecretFile.Content?
  private let certificate: [SecretFile.Content]?
  private let encryption: EncryptionMode

  /// Reads the files that the configuration names, and puts their secrets into it.
  init(loadingInto configuration: inout ServeConfiguration) throws(ConfigurationError) {
    encryption = configuration.secrets.encryption
    tokens = try configuration.secrets.tokens?.read()
    keys = try configuration.secrets.keys?.read()
    certificate = try configuration.certificate.read()
    configuration.server.routes.tokens = try tokens?.tokens()
    configuration.node.keys = try keys?.keys(mode: encryption)
    configuration.server.certificate = try certificate.map(CertificateFiles.parse)
  }

  /// Adds metrics and warnings to the routes that show which files have been refused. The log says why.
  static func showRefusals(of files: NIOLockedValueBox<[FileReloader]>, in routes: inout UnumRoutes.Configuration) {
    let states: @Sendable () -> [(name: String, isRefused: Bool)] = {
      files.withLockedValue { $0 }.map { ($0.name, $0.isRefused.withLockedValue { $0 }) }
    }
    routes.extraWarnings = {
      states().filter(\.isRefused).map {
        "Keeping the old \($0.name), because the new file was refused; the log says why"
      }
    }
    routes.extraMetrics = { [others = routes.extraMetrics] in
      let help = "Whether a file of secrets was refused, so that its old content is still in use."
      return others()
        + states().map {
          Metric(
            name: "unum_secrets_refused", help: help, labels: [("file", $0.name)], isCounter: false,
            value: $0.isRefused ? 1 : 0)
        }
    }
  }

  /// Makes an independent reloader for each secret: an expired certificate must not keep a stolen token valid.
  func followed(by server: UnumServer, logger: Logger) -> [FileReloader] {
    let tokens = tokens.map {
      FileReloader("tokens", inUse: [$0]) { new throws(ConfigurationError) in
        server.routes.replaceTokens(with: try new[0].tokens())
      }
    }
    let keys = keys.map {
      FileReloader("keys", inUse: [$0]) { [encryption] new throws(ConfigurationError) in
        _ = server.node.replaceKeys(with: try new[0].keys(mode: encryption))
      }
    }
    let certificate = certificate.map {
      FileReloader("certificate", inUse: $0) { pair throws(ConfigurationError) in
        let new = try CertificateFiles.parse(pair)
        server.replaceCertificate(with: new)
        logger.info("The new certificate is valid until \(new.expiry)")
      }
    }
    return [tokens, keys, certificate].compactMap(\.self)
  }
}
