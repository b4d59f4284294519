// Whose certificates a command believes when it asks nodes over https.

import ArgumentParser
import SystemPackage
import Unum
import UnumClient

/// The option of every command that takes addresses.
struct TrustOptions: ParsableArguments {
  @Option(
    help: ArgumentHelp(
      "For https, trust the certificates in this file (PEM), and not the system's.", valueName: "file"),
    completion: .file())
  private var caFile: String?

  /// In bytes. All of a system's authorities take a quarter of this.
  private static let longest = 1 << 20

  /// The text of the file; nil if none is named.
  func authorities() throws(ConfigurationError) -> String? {
    let variable = CurrentProcess.variable("UNUM_CA_FILE").flatMap { $0.isEmpty ? nil : $0 }
    guard let path = caFile ?? variable else { return nil }
    var problem = "no certificate can be read from it"
    do {
      let file = try FileDescriptor.reading(path)
      let text = String(decoding: try file.closeAfter { try file.content(limit: Self.longest) }, as: UTF8.self)
      if ClusterClient.hasCertificates(text) { return text }
    } catch {
      problem += " (\(FilePath(path).explanation(of: error)))"
    }
    throw ConfigurationError(
      given: caFile == nil ? "UNUM_CA_FILE=\(path)" : "--ca-file \(path)", problem: problem,
      remedy: "name a file in PEM format")
  }

  /// Somebody who types the option expects TLS, and must not send a token in clear for want of a scheme.
  func checkIsUsed(for addresses: [String]) throws(ConfigurationError) {
    guard let caFile, let plain = addresses.first(where: { !$0.hasPrefix("https://") }) else { return }
    throw ConfigurationError(
      given: "--ca-file \(caFile)", problem: "\(plain) does not use TLS",
      remedy: "give addresses such as https://node1:8443")
  }
}
