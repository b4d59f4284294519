// Where `unum history` asks a member whose address the user did not give.

import Logging
import Testing
import UnumClient
import UnumCore

@testable import UnumCLI

struct MemberClientTests {
  @Test func `under the system's CAs, a member is asked only by its address, not by the name that it claims`() throws {
    let configuration = ClusterClient.Configuration(addresses: ["https://10.0.0.1:8443"])
    let client = try ClusterClient(configuration: configuration, logger: Logger(label: ""))
    let member = Member(name: "example.com", address: Address(ipv4: 0x0A00_0002, port: 7946), httpPort: 8080)

    let memberClients = member.clients(like: client, securePort: 8443)

    #expect(memberClients.flatMap(\.addresses) == ["https://10.0.0.2:8443"])
  }
}
