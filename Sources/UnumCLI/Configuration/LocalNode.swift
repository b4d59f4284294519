// The nodes that the package's units run on this machine, as their files in /etc/default describe them. A client
// command finds a node's port and secrets there, so that the cluster's name is all that it needs.

import FoundationEssentials
import SystemPackage
import Unum
import UnumHTTP
import UnumSystem

struct LocalNode {
  static let directory = "/etc/default"
  /// The size limit of a file in bytes, which is far more than all of a node's variables take.
  private static let longestFile = 65_536

  private let path: String
  private var options = OptionSources()
  /// Why the file could not be read. That matters only to a command that asks for this node.
  private var problem: FileProblem?

  /// The node of `unum.service`, and then those of the instances `unum@NAME`.
  static var all: [LocalNode] {
    ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).sorted().compactMap(LocalNode.init)
  }

  /// Nil for a file that no unit reads, such as the backup `unum@rollout.bak`.
  private init?(file: String) {
    let instance = file.dropFirst("unum@".count)
    let isName = !instance.isEmpty && instance.allSatisfy { $0.isLetter || $0.isNumber || "-_".contains($0) }
    guard file == "unum" || file.hasPrefix("unum@") && isName else { return nil }
    path = "\(Self.directory)/\(file)"
    options.environment["CLUSTER_NAME"] = String(instance)
    do {
      let stored = try FileDescriptor.reading(path)
      let text = String(decoding: try stored.closeAfter { try stored.content(limit: Self.longestFile) }, as: UTF8.self)
      options.environment.merge(Self.variables(in: text)) { _, later in later }
    } catch {
      problem = FilePath(path).explanation(of: error)
    }
  }

  var cluster: String { options.given(.named("cluster"))?.label ?? Setting.named("cluster").defaultText }

  /// Why the file of `unum.service` cannot be read, which leaves its cluster's name unknown; nil if it can be.
  static var unreadableFile: String? { all.first { $0.path == "\(directory)/unum" }?.problem?.cause }

  func address() throws -> Address {
    if let problem {
      throw ConfigurationError(given: path, problem: problem.cause, remedy: "give the node's address instead")
    }
    do { return try options.localHTTPAddress() } catch var error as ConfigurationError {
      error.given = "\(path): \(error.given)"
      throw error
    }
  }

  var tokens: SecretFile? { (try? options.given(.named("token-file"))?.file(of: .tokens)) ?? secrets?.file(.tokens) }

  /// The certificates by which to trust the other members; nil if the node does not serve TLS.
  var authorities: SecretFile? { options.given(.named("https")) == nil ? nil : secrets?.trustedFile() }

  private var secrets: SecretsDirectory? { try? options.given(.named("secrets-dir")).map(SecretsDirectory.init) }

  /// The assignments of systemd's `EnvironmentFile`, in order. A comment gives a name such as `#HTTP_ADDR`, which no
  /// option has.
  private static func variables(in text: String) -> [(String, String)] {
    text.split(whereSeparator: \.isNewline).compactMap { line in
      guard let sign = line.firstIndex(of: "=") else { return nil }
      let value = OptionValue.trimmed(line[sign...].dropFirst())
      let isQuoted = ["\"", "'"].contains { value.hasPrefix($0) && value.hasSuffix($0) }
      return (OptionValue.trimmed(line[..<sign]), isQuoted ? String(value.dropFirst().dropLast()) : value)
    }
  }
}

extension OptionSources {
  /// The address at which a node with these options is reached from its own machine.
  func localHTTPAddress() throws -> Address {
    let http = Setting.named("http")
    let bound = try resolve([http]).server.bindAddress()
    guard bound.port != 0 else {
      throw ConfigurationError(
        given: given(http)?.description ?? "", problem: "with port 0 the node takes any free port",
        remedy: "give the port that its first log line names with --http")
    }
    // A socket bound to all addresses also listens on loopback, and one bound to `::` also takes IPv4.
    return bound.isUnspecified ? Address(ipv4: 0x7F00_0001, port: bound.port) : bound
  }
}
