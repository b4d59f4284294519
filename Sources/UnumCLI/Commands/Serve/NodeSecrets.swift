// Loads a node's tokens, keys and certificate from their files. At the start they go into the node's configuration.
// Later changes go into the running node.

import Logging
import NIOConcurrencyHelpers
import Unum
import UnumHTTP

/// A secret file is missing or unusable at a node's start. That is no usage error, after which systemd would give up:
/// at boot, another service may still be fetching the file, writing it, or setting its permissions.
struct UnusableSecretError: Error, CustomStringConvertible {
  let cause: ConfigurationError

  var description: String { cause.description }
}

/// The content of a node's secret files at its start.
struct NodeSecrets {
  private let tokens: SecretFile.Content?
  private let keys: SecretFile.Content?
  private let certificate: CertificateFiles.Contents?

  /// Reads the files that the configuration names, and puts their secrets into it.
  init(loadingInto configuration: inout ServeConfiguration) throws(UnusableSecretError) {
    do {
      tokens = try configuration.secrets.tokens?.read()
      keys = try configuration.secrets.keys?.read()
      certificate = try configuration.certificate.read()
      configuration.server.routes.tokens = try tokens?.tokens()
      configuration.node.keys = try keys?.keys()
      configuration.server.certificate = try certificate?.parse()
    } catch {
      throw UnusableSecretError(cause: error)
    }
  }

  /// Raises an alarm while a changed secret file cannot be used. The alarm names the secret, and the log says why.
  static func alarmSource(for reloaders: [FileReloader]) -> AlarmSource {
    // Capturing the reloaders themselves would make a cycle: they retain the node, which retains this closure.
    let states = reloaders.map { (name: $0.name, isRefused: $0.isRefused) }
    return { nodeName in
      let refused = states.filter { state in state.isRefused.withLockedValue { $0 } }
      guard !refused.isEmpty else { return nil }
      let names = refused.map(\.name).joined(separator: " and ")
      return Alarm(.secretsRefused, "\(nodeName) cannot use the new \(names), and keeps the old")
    }
  }

  /// Makes an independent reloader for each secret, so that one bad file does not block the others. An expired
  /// certificate, for example, must not prevent the revocation of a stolen token.
  func reloaders(for server: UnumServer, logger: Logger) -> [FileReloader] {
    let tokenReloader = tokens.map { tokens in
      FileReloader("tokens", singleFile: tokens) { content throws(ConfigurationError) in
        server.routes.replaceTokens(with: try content.tokens())
      }
    }
    let keyReloader = keys.map { keys in
      FileReloader("keys", singleFile: keys) { content throws(ConfigurationError) in
        let newKeys = try content.keys()
        do throws(SecretError) {
          try server.node.replaceKeys(with: newKeys)
        } catch {
          throw content.configurationError(error)
        }
      }
    }
    let certificateReloader = certificate?.reloader { files throws(ConfigurationError) in
      let newCertificate = try files.parse()
      do throws(ServerCertificate.LoadError) {
        try server.replaceCertificate(with: newCertificate)
      } catch {
        throw files.explain(error)
      }
      logger.info("The new certificate \(newCertificate.validity)", metadata: ["event": "certificate_loaded"])
    }
    return [tokenReloader, keyReloader, certificateReloader].compactMap(\.self)
  }
}
