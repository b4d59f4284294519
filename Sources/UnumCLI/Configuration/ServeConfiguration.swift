// The configuration of `unum serve`, and where its defaults differ from those of the libraries.

import Unum
import UnumHTTP

struct ServeConfiguration: Sendable {
  var node = UnumNode.Configuration()
  var server = UnumServer.Configuration()
  var log = LogSettings()
  var secrets = SecretSettings()
  var certificate = CertificateFiles()

  init() {
    node.reportInterval = .seconds(5)
    // 1 MiB holds nine minutes of a quiet node's trace, or 5,000 writes. With a smaller buffer, the minute before a
    // partition would be gone by the time somebody asks.
    node.traceMemory = 1 << 20
  }

  func httpAddress() throws(StartError) -> Address { try server.bindAddress(for: node) }
}
