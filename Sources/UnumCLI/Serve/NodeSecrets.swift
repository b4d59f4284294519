// A node's tokens, keys and certificate: from their files into its configuration, and later into the running node.

import Logging
import Unum
import UnumHTTP

/// What a node's files of secrets held at its start.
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

  /// None of the three depends on another: a certificate that has expired must not keep a stolen token valid.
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
