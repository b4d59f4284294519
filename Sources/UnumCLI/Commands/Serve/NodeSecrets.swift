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

  /// Reads the files that the configuration names, and puts their secrets into it.
  init(loadingInto configuration: inout ServeConfiguration) throws(ConfigurationError) {
    tokens = try configuration.secrets.tokens?.read()
    keys = try configuration.secrets.keys?.read()
    certificate = try configuration.certificate.read()
    configuration.server.routes.tokens = try tokens?.tokens()
    configuration.node.keys = try keys?.keys()
    configuration.server.certificate = try certificate.map(CertificateFiles.parse)
  }

  /// The source of the alarm that names the secrets whose files are refused. The log says why.
  static func alarmSource(for files: [FileReloader]) -> AlarmSource {
    // The reloaders keep the node, so the source must not keep them.
    let states = files.map { (name: $0.name, isRefused: $0.isRefused) }
    return {
      let names = states.filter { $0.isRefused.withLockedValue { $0 } }.map(\.name).joined(separator: " and ")
      return names.isEmpty ? nil : Alarm(.secretsRefused, "the node cannot use the new \(names), and keeps the old")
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
      FileReloader("keys", inUse: [$0]) { new throws(ConfigurationError) in
        _ = server.node.replaceKeys(with: try new[0].keys())
      }
    }
    let certificate = certificate.map {
      FileReloader("certificate", inUse: $0) { pair throws(ConfigurationError) in
        let new = try CertificateFiles.parse(pair)
        do throws(ServerCertificate.LoadError) {
          try server.replaceCertificate(with: new)
        } catch {
          throw CertificateFiles.explain(error, in: pair)
        }
        logger.info("The new certificate \(new.validity)")
      }
    }
    return [tokens, keys, certificate].compactMap(\.self)
  }
}
