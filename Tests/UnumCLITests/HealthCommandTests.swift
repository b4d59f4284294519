// Where `unum health` looks for the node.

import Testing
import Unum
import UnumCore

@testable import UnumCLI

struct HealthCommandTests {
  private func target(flags: [String: String] = [:], environment: [String: String] = [:]) throws -> String {
    try OptionSources(flags: flags, environment: environment).localHTTPAddress().description
  }

  @Test func `a node is asked where it listens, or on loopback if it listens everywhere`() throws {
    #expect(try target() == "127.0.0.1:8080")
    #expect(try target(environment: ["HTTP_ADDR": ""]) == "127.0.0.1:8080")
    #expect(try target(environment: ["HTTP_ADDR": ":9000"]) == "127.0.0.1:9000")
    #expect(try target(environment: ["HTTP_ADDR": "[::]:9000"]) == "127.0.0.1:9000")
    #expect(try target(environment: ["HTTP_ADDR": "10.0.0.1:80"]) == "10.0.0.1:80")
    #expect(try target(environment: ["HTTP_ADDR": "[::1]:80"]) == "[::1]:80")
    #expect(try target(flags: ["http": "[fd00::1]:81"], environment: ["HTTP_ADDR": "ignored"]) == "[fd00::1]:81")
  }

  /// With port 0 the system chooses the node's port, which the command cannot know.
  @Test(arguments: ["nonsense", "10.0.0.300", "127.0.0.1:0"])
  func `an address that cannot be asked is a wrong option`(address: String) {
    #expect(throws: ConfigurationError.self) { try target(flags: ["http": address]) }
    #expect(throws: ConfigurationError.self) { try target(environment: ["HTTP_ADDR": address]) }
  }
}
