// Where `unum history` asks a member whose address the user did not give.

import Logging
import Testing
import UnumClient
import UnumCore

@testable import UnumCLI

struct MemberClientTests {
  @Test func `a member's name is not trusted under the system's authorities`() throws {
    let configuration = ClusterClient.Configuration(addresses: ["https://10.0.0.1:8443"])
    let client = try ClusterClient(configuration: configuration, logger: Logger(label: ""))
    let member = Member(name: "example.com", address: Address(ipv4: 0x0A00_0002, port: 7946), httpPort: 8080)
    #expect(member.clients(like: client, securePort: 8443).flatMap(\.addresses) == ["https://10.0.0.2:8443"])
  }
}
