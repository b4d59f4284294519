// What `unum serve` runs with, and where its defaults differ from those of the libraries.

import Unum
import UnumHTTP

/// The configurations of a node, its server and the log.
struct ServeConfiguration: Sendable {
  var node = UnumNode.Configuration()
  var server = UnumServer.Configuration()
  var log = LogSettings()
  var secrets = SecretSettings()
  var certificate = CertificateFiles()

  init() {
    node.reportInterval = .seconds(5)
    // Enough for ten minutes of a quiet node, or one second of a node under full load. With less, the minute before a
    // partition would be gone by the time somebody asks.
    node.traceMemory = 8 << 20
  }
}
