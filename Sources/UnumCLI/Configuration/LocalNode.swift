// The node that a client command runs beside: its port, its cluster's name and its secrets. In a container, the node's
// own variables describe it. On a host, the files of the package's units in /etc/default do.

import FoundationEssentials
import SystemPackage
import Unum
import UnumHTTP
import UnumSystem

struct LocalNode {
  static let directory = "/etc/default"
  /// The size limit of a file in bytes, which is far more than all of a node's variables take.
  private static let longestFile = 65_536

  /// The unit's file; nil for the node that this process's variables describe.
  private let path: String?
  private var options = OptionSources()
  /// Why the file could not be read. That matters only to a command that asks for this node.
  private var problem: FileProblem?

  /// The node of `unum.service`, and then those of the instances `unum@NAME`.
  static var all: [LocalNode] {
    ((try? FileManager.default.contentsOfDirectory(atPath: directory)) ?? []).sorted().compactMap(Self.init(file:))
  }

  /// The node that a command without an address asks; nil if nothing describes one.
  /// - Parameter cluster: the name that `--cluster` gives.
  static func find(cluster: String?) -> LocalNode? {
    let units = all
    if let cluster, let named = units.first(where: { $0.knownCluster == cluster }) { return named }
    if let own = LocalNode(variables: .ofProcess([:])) {
      if cluster == nil || own.knownCluster == nil || own.knownCluster == cluster { return own }
    }
    guard cluster == nil, Set(units.map(\.cluster)).count == 1 else { return nil }
    return units.first { $0.knownCluster != nil }
  }

  /// Nil if the variables say nothing that a client needs.
  private init?(variables: OptionSources) {
    let settings = ["cluster", "http", "secrets-dir", "token-file"].map(Setting.named)
    guard settings.contains(where: { variables.given($0) != nil }) else { return nil }
    path = nil
    options = variables
  }

  /// Nil for a file that no unit reads, such as the backup `unum@rollout.bak`.
  private init?(file: String) {
    let instance = file.dropFirst("unum@".count)
    let isName = !instance.isEmpty && instance.allSatisfy { $0.isLetter || $0.isNumber || "-_".contains($0) }
    guard file == "unum" || file.hasPrefix("unum@") && isName else { return nil }
    let path = "\(Self.directory)/\(file)"
    self.path = path
    if isName { options.environment["CLUSTER_NAME"] = String(instance) }
    do {
      let stored = try FileDescriptor.reading(path)
      let text = String(decoding: try stored.closeAfter { try stored.content(limit: Self.longestFile) }, as: UTF8.self)
      options.environment.merge(Self.variables(in: text)) { _, later in later }
    } catch {
      problem = FilePath(path).explanation(of: error)
    }
  }

  var cluster: String { options.given(.named("cluster"))?.label ?? Setting.named("cluster").defaultText }

  /// The name that a command insists on. Nil for a file without assignments, as the package installs it, and for
  /// variables without the name: the node that runs may have got its name from a flag.
  var knownCluster: String? {
    path == nil || options.environment.isEmpty ? options.given(.named("cluster"))?.label : cluster
  }

  /// Why the file of `unum.service` cannot be read, which leaves its cluster's name unknown; nil if it can be.
  static var unreadableFile: String? { all.first { $0.path == "\(directory)/unum" }?.problem?.cause }

  func address() throws -> Address {
    guard let path else { return try options.localHTTPAddress() }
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

  /// The assignments of systemd's `EnvironmentFile`, in order.
  private static func variables(in text: String) -> [(String, String)] {
    text.split(whereSeparator: \.isNewline).compactMap { line in
      let isComment = ["#", ";"].contains { OptionValue.trimmed(line).hasPrefix($0) }
      guard !isComment, let sign = line.firstIndex(of: "=") else { return nil }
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
        remedy: "give the address that its first log line names")
    }
    // A socket bound to all addresses also listens on loopback, and one bound to `::` also takes IPv4.
    return bound.isUnspecified ? Address(ipv4: 0x7F00_0001, port: bound.port) : bound
  }
}
