// Where `unum history` asks a member whose address the user did not give.

import Logging
import Testing
import UnumClient
import UnumCore

@testable import UnumCLI

struct MemberClientTests {
  /// A certificate that a CA has issued. It is only parsed, so its dates do not matter.
  private let issuedCertificate = """
    -----BEGIN CERTIFICATE-----
    MIG+MHICAQEwBQYDK2VwMAwxCjAIBgNVBAMMAWEwHhcNMjcwMTAyMjA1NzEyWhcN
    MjcwMjAxMjA1NzEyWjAMMQowCAYDVQQDDAFiMCowBQYDK2VwAyEAK3Idb2Gppo0s
    Lv0QfLqIRsR025A7Ex6Wj1yzyI+D36kwBQYDK2VwA0EA4Zng7ih4F+WTV8Vh4LWZ
    oqH0HWZMq8UIq7u6JfgciTUsexpo6KhgCKQmRz9WHO/TlN0wcPOEed33ab6oBB4t
    Bw==
    -----END CERTIFICATE-----
    """

  @Test func `under the system's CAs, a member is asked only by its address, not by the name that it claims`() throws {
    let configuration = ClusterClient.Configuration(addresses: ["https://10.0.0.1:8443"])
    let client = try ClusterClient(configuration: configuration, logger: Logger(label: ""))
    let member = Member(name: "example.com", address: Address(ipv4: 0x0A00_0002, port: 7946), httpPort: 8080)

    let memberClients = member.clients(through: client, securePort: 8443)

    #expect(memberClients.map(\.address) == ["https://10.0.0.2:8443"])
  }

  @Test func `a node's chain forbids asking members in cleartext, even if it has no root`() throws {
    let configuration = ClusterClient.Configuration(addresses: ["127.0.0.1"])
    let client = try ClusterClient(configuration: configuration, logger: Logger(label: ""))
    try client.replaceAuthorities(withNodeChain: issuedCertificate)
    let member = Member(name: "n2", address: Address(ipv4: 0x0A00_0002, port: 7946), httpPort: 8080)

    let memberClients = member.clients(through: client, securePort: nil)

    #expect(memberClients.isEmpty)
  }
}
