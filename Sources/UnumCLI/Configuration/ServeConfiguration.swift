// The configuration of `unum serve`, and where its defaults differ from those of the libraries.

import Unum
import UnumHTTP

struct ServeConfiguration: Sendable {
  /// `OptionSources.resolve` gives it a directory, unless the options ask for memory.
  var node = UnumNode.Configuration(dataDirectory: nil)
  var server = UnumServer.Configuration()
  var log = LogSettings()
  var secrets = SecretSettings()
  var certificate = CertificateFiles()

  init() { node.reportInterval = .seconds(5) }

  func httpAddress() throws(StartError) -> Address { try server.bindAddress(for: node) }
}
