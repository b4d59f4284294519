// Where `unum health` looks for the node.

import Testing
import Unum
import UnumCore

@testable import UnumCLI

struct HealthCommandTests {
  private func target(flag: String?, environment: [String: String]) throws -> Address {
    try OptionSources(flags: flag.map { ["http": $0] } ?? [:], environment: environment).localHTTPAddress()
  }

  @Test func aNodeIsAskedWhereItListens() throws {
    let loopback = Address(ipv4: 0x7F00_0001, port: 8080)
    #expect(try target(flag: nil, environment: [:]) == loopback)
    #expect(try target(flag: nil, environment: ["HTTP_ADDR": ""]) == loopback)
    #expect(try target(flag: nil, environment: ["HTTP_ADDR": ":9000"]) == loopback.with(port: 9000))
    #expect(try target(flag: nil, environment: ["HTTP_ADDR": "[::]:9000"]) == loopback.with(port: 9000))
    #expect("\(try target(flag: nil, environment: ["HTTP_ADDR": "10.0.0.1:80"]))" == "10.0.0.1:80")
    #expect("\(try target(flag: "[fd00::1]:81", environment: ["HTTP_ADDR": "x"]))" == "[fd00::1]:81")
    #expect("\(try target(flag: nil, environment: ["HTTP_ADDR": "[::1]:80"]))" == "[::1]:80")
  }

  @Test func anAddressThatCannotBeAskedIsAWrongOption() throws {
    for text in ["nonsense", "10.0.0.300", "127.0.0.1:0"] {
      #expect(throws: ConfigurationError.self) { try target(flag: text, environment: [:]) }
      #expect(throws: ConfigurationError.self) { try target(flag: nil, environment: ["HTTP_ADDR": text]) }
    }
  }
}
