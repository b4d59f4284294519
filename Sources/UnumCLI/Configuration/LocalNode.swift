// A node that a client command runs beside: its port, its cluster's name and its secrets. In a container, the node's
// own variables describe it. On a host, the systemd units' environment files in /etc/default describe it.

import FoundationEssentials
import SystemPackage
import Unum
import UnumHTTP
import UnumSystem
import UnumText

struct LocalNode: Sendable {
  static let directory = "/etc/default"
  /// The size limit of a file in bytes, which is far more than all of a node's variables take.
  private static let maximumFileSize = 65_536
  /// The node's settings that a client needs.
  private static let clientSettings: [Setting] = [.clusterName, .http, .secretsDirectory, .tokenFile]

  /// The unit's file; nil for the node that this process's variables describe.
  private let path: String?
  private var options = OptionSources()
  /// Why the file could not be read.
  private(set) var problem: FileProblem?
  /// Why the file's content was refused. The node may run all the same, with settings that we do not know.
  private(set) var contentError: ConfigurationError?

  /// Reads the units' files: that of `unum.service`, and then those of the instances `unum@NAME`.
  static func readUnitFiles() -> [LocalNode] {
    guard let files = try? FileManager.default.contentsOfDirectory(atPath: directory) else { return [] }
    return files.sorted().compactMap { LocalNode(unitFile: $0, read: text) }
  }

  private static func text(at path: String) throws -> String {
    let descriptor = try FileDescriptor.reading(path)
    let bytes = try descriptor.closeAfter { try descriptor.content(limit: maximumFileSize) }
    guard bytes.count < maximumFileSize else {
      throw ConfigurationError(
        given: path, problem: "is too large (\(maximumFileSize) bytes or more)", remedy: "shorten it")
    }
    guard let text = TextFile.text(from: bytes) else {
      throw ConfigurationError(given: path, problem: TextFile.problem, remedy: TextFile.remedy)
    }
    guard !EnvironmentFile.isSpoiledByByteOrderMark(text) else {
      throw ConfigurationError(
        given: path, problem: "has a byte order mark that makes systemd misread a line",
        remedy: "save it without that mark")
    }
    return text
  }

  /// Nil if the variables say nothing that a client needs.
  init?(variables: [String: String]) {
    let options = OptionSources(environment: variables)
    guard Self.clientSettings.contains(where: { options.given($0) != nil }) else { return nil }
    path = nil
    self.options = options
  }

  /// Nil for a file that no unit reads, such as the backup `unum@rollout.bak`.
  /// - Parameter read: returns the text at a path.
  init?(unitFile file: String, read: (String) throws -> String) {
    let instance = file.dropFirst("unum@".count)
    let isValidName = !instance.isEmpty && instance.allSatisfy { $0.isLetter || $0.isNumber || "-_".contains($0) }
    let isInstance = file.hasPrefix("unum@") && isValidName
    guard file == "unum" || isInstance else { return nil }
    let path = "\(Self.directory)/\(file)"
    self.path = path
    if isInstance { options.environment[Setting.clusterName.variable] = String(instance) }
    do {
      options.environment.merge(EnvironmentFile.variables(in: try read(path))) { _, later in later }
    } catch let error as ConfigurationError {
      contentError = error
    } catch {
      problem = FilePath(path).explanation(of: error)
    }
  }

  /// Says which file or variables describe this node, for an error.
  var origin: String {
    if let path { return "The node was chosen by \(path)" }
    let variables = Self.clientSettings.compactMap { options.given($0)?.description }
    return "The node was chosen by \(variables.joined(separator: ", ")) in the environment"
  }

  /// The systemd unit that runs the node, which is named like its file.
  var unit: String? { path.flatMap { FilePath($0).lastComponent?.string } }

  private var explicitCluster: String? { options.given(.clusterName)?.trimmedText }

  var cluster: String { explicitCluster ?? Setting.clusterName.defaultText }

  /// The node's cluster name, if we can be sure of it. Without CLUSTER_NAME, the node may have a `--cluster` flag that
  /// we cannot see. But if a unit's file sets any variable, we take that file for the whole configuration, so the
  /// default name applies. (As the package installs it, the file sets no variable.)
  var knownCluster: String? {
    let isConfiguredUnit = path != nil && !options.environment.isEmpty
    return isConfiguredUnit ? cluster : explicitCluster
  }

  func address() throws -> Address {
    guard let path else { return try options.localHTTPAddress() }
    if let contentError { throw contentError }
    if let problem {
      throw ConfigurationError(given: path, problem: problem.cause, remedy: "give the node's address instead")
    }
    do {
      return try options.localHTTPAddress()
    } catch var error as ConfigurationError {
      error.given = "\(path): \(error.given)"
      throw error
    }
  }

  var tokens: SecretFile? {
    if let file = try? options.given(.tokenFile)?.file(of: .tokens) { return file }
    return secrets?.file(.tokens)
  }

  /// The certificates by which to trust the other members; nil if the node does not serve TLS.
  var authorities: SecretFile? {
    guard options.given(.https) != nil else { return nil }
    return secrets?.trustedFile()
  }

  /// The port at which the node serves TLS, if it does.
  var httpsPort: UInt16? {
    guard let configuration = try? options.resolve([.https]) else { return nil }
    return try? configuration.server.secureBindAddress(for: configuration.node)?.port
  }

  var secretsPath: String? { options.given(.secretsDirectory)?.trimmedText }

  private var secrets: SecretsDirectory? { try? options.given(.secretsDirectory).map(SecretsDirectory.init) }
}

extension OptionSources {
  /// The address at which a node with these options is reached from its own machine.
  func localHTTPAddress() throws -> Address {
    let bound = try resolve([.http]).httpAddress()
    guard bound.port != 0 else {
      throw ConfigurationError(
        given: given(.http)?.description ?? "", problem: "with port 0 the node takes any free port",
        remedy: "give the address that its first log line names")
    }
    guard bound.isUnspecified else { return bound }
    // A socket bound to all addresses also listens on loopback, and one bound to `::` also takes IPv4.
    let loopback: UInt32 = 0x7F00_0001  // 127.0.0.1
    return Address(ipv4: loopback, port: bound.port)
  }
}
