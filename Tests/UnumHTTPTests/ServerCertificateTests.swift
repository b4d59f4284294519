// The library's API for certificates. `Tests/System` tests handshakes and renewals.

import Foundation
import TestHelpers
import Testing
import Unum
import UnumHTTP

private let openssl = "/usr/bin/openssl"

@Suite(.ownThreads, .enabled(if: FileManager.default.isExecutableFile(atPath: openssl), "needs openssl"))
struct ServerCertificateTests {
  private func certificateForTenDays() throws -> ServerCertificate {
    let arguments = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout - -subj /CN=test -days 10"
    let process = Process()
    let output = Pipe()
    process.executableURL = URL(fileURLWithPath: openssl)
    process.arguments = arguments.components(separatedBy: " ")
    process.standardOutput = output
    process.standardError = FileHandle.nullDevice
    try process.run()
    let text = String(decoding: output.fileHandleForReading.readDataToEndOfFile(), as: UTF8.self)
    // The output has both the key and the certificate.
    return try ServerCertificate(chain: text, key: text)
  }

  @Test func `the expiry is the end of the validity`() throws {
    let certificate = try certificateForTenDays()
    let secondsPerDay = 86_400.0

    let days = certificate.expiry.timeIntervalSinceNow / secondsPerDay

    #expect(days.rounded() == 10)
  }

  @Test func `a server without TLS refuses a new certificate`() throws {
    let certificate = try certificateForTenDays()
    let node = UnumNode(configuration: .init(dataDirectory: nil), logger: Log().logger)
    let server = UnumServer(node: node, configuration: .init(address: "127.0.0.1:0"))
    #expect(throws: ServerCertificate.LoadError.self) { try server.replaceCertificate(with: certificate) }
  }
}
