// The warnings about a configuration of the routes that cannot work.

import TestHelpers
import Testing
import Unum
import UnumHTTP

struct RoutesConfigurationTests {
  @Test func `a host or an origin that can match no request causes a warning`() {
    let log = Log()
    var configuration = UnumRoutes.Configuration()
    // The second entry of each list is wrong: a host must have no port, and an origin needs a scheme.
    configuration.allowedHosts = ["unum.example", "unum.example:80"]
    configuration.allowedOrigins = ["https://shop.example", "shop.example"]

    _ = UnumRoutes(
      node: UnumNode(configuration: .init(dataDirectory: nil), logger: log.logger), configuration: configuration)

    #expect(log.all.count == 2)
    #expect(log.contains("allowedHosts: unum.example:80"))
    #expect(log.contains("allowedOrigins: shop.example"))
  }
}
