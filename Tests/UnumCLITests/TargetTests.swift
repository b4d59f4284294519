// How a command finds its node, its cluster's name and its secrets in flags, variables and the units' files.

import ArgumentParser
import SystemPackage
import Testing

@testable import UnumCLI

struct TargetTests {
  /// What a command finds on a host. The options and the variables are separated by spaces.
  struct Situation: Sendable, CustomTestStringConvertible {
    var options = ""
    var variables = ""
    /// The text of each file in /etc/default; nil if this user may not read it.
    var files: [String: String?] = [:]
    var learntCluster: String?

    var testDescription: String { "\(variables) unum get \(options), with \(files.keys.sorted())" }

    func target() throws -> Target {
      let command = try GetCommand.parse(options.split(separator: " ").map(String.init))
      var environment: [String: String] = [:]
      for assignment in variables.split(separator: " ") {
        let name = assignment.prefix { $0 != "=" }
        environment[String(name)] = String(assignment.dropFirst(name.count + 1))
      }
      let unitFiles = files.sorted { $0.key < $1.key }.compactMap { name, text in
        LocalNode(unitFile: name) { _ in
          guard let text else { throw Errno.permissionDenied }
          return text
        }
      }
      return Target(
        command.addresses, flags: command.trust, environment: environment, unitFiles: unitFiles,
        learntCluster: learntCluster)
    }
  }

  /// The comment, the repeated variable, the spaces and the quotes exercise the parser.
  static let shop = "#HTTP_ADDR=:1\nCLUSTER_NAME=old\n CLUSTER_NAME = 'shop' \nSECRETS_DIR=/no/shop\n"
  static let rollout = "HTTP_ADDR=\"0.0.0.0:8081\"\nSECRETS_DIR=/no/rollout\n"
  /// The main file as the package installs it.
  static let comments = "#CLUSTER_NAME=unum\n ; HTTP_ADDR=:1\n"
  static let twoClusters: [String: String?] = ["unum": shop, "unum@rollout": rollout]

  static let nodes: [(Situation, String)] = [
    // Arguments come first, and then UNUM_ADDR. Neither takes a name from the local node.
    (Situation(options: "a,b c", variables: "UNUM_ADDR=d", files: ["unum": shop]), "a b c"),
    (Situation(variables: "UNUM_ADDR=a,b CLUSTER_NAME=shop HTTP_ADDR=:1"), "a b"),
    (Situation(options: "--cluster rollout", variables: "UNUM_ADDR=a", files: twoClusters), "a in rollout"),
    (Situation(variables: "UNUM_ADDR=\ta,\tb\n,\t"), "a b"),
    (Situation(variables: "UNUM_ADDR= HTTP_ADDR=:1"), "127.0.0.1:1"),
    // The file of a named cluster wins over the variables. The unit unum-watch@rollout has such a mix.
    (Situation(options: "--cluster shop", files: twoClusters), "127.0.0.1:8080 in shop"),
    (
      Situation(options: "--cluster rollout", variables: "CLUSTER_NAME=rollout HTTP_ADDR=:1", files: twoClusters),
      "127.0.0.1:8081 in rollout"
    ),
    // The variables win over the only file, and a file without settings does not hide them.
    (Situation(variables: "HTTP_ADDR=:1", files: ["unum": shop]), "127.0.0.1:1"),
    (Situation(variables: "HTTP_ADDR=[::]:1 CLUSTER_NAME=demo", files: ["unum": shop]), "127.0.0.1:1 in demo"),
    (Situation(options: "--cluster unum", variables: "HTTP_ADDR=:1", files: ["unum": comments]), "127.0.0.1:1 in unum"),
    // The only cluster in the files.
    (Situation(files: ["unum@rollout": rollout]), "127.0.0.1:8081 in rollout"),
    (Situation(files: ["unum": "HTTP_ADDR=:1"]), "127.0.0.1:1 in unum"),
    // A place that names another cluster is skipped, and the default port is the last resort.
    (Situation(options: "--cluster demo", files: ["unum@rollout": rollout]), "127.0.0.1 in demo"),
    (Situation(options: "--cluster demo", variables: "CLUSTER_NAME=shop HTTP_ADDR=:1"), "127.0.0.1 in demo"),
    (Situation(options: "--cluster demo", variables: "HTTP_ADDR=:1"), "127.0.0.1 in demo"),
    (Situation(files: ["unum": comments]), "127.0.0.1"),
    (Situation(files: twoClusters), "127.0.0.1"),
    // A watch keeps to the cluster of its first value, which variables without a name may have led to.
    (Situation(files: twoClusters, learntCluster: "rollout"), "127.0.0.1:8081 in rollout"),
    (Situation(variables: "HTTP_ADDR=:1", learntCluster: "demo"), "127.0.0.1:1 in demo"),
    (Situation(variables: "HTTP_ADDR=:1 CLUSTER_NAME=shop", learntCluster: "demo"), "127.0.0.1 in demo"),
  ]

  @Test(arguments: nodes)
  func `the address and the cluster's name come from the first place that applies`(
    situation: Situation, expected: String
  ) throws {
    let target = try situation.target()

    var found = try target.addresses().joined(separator: " ")
    if let cluster = target.cluster { found += " in \(cluster)" }
    #expect(found == expected)
  }

  static let tokens: [(Situation, String?)] = [
    (Situation(options: "--token-file /no/a --secrets-dir /no/b", variables: "UNUM_TOKEN_FILE=/no/c"), "/no/a"),
    (Situation(options: "--secrets-dir /no/a", variables: "UNUM_TOKEN_FILE=/no/b"), "/no/a/tokens"),
    (Situation(variables: "UNUM_TOKEN_FILE=/no/a UNUM_SECRETS_DIR=/no/b", files: ["unum": shop]), "/no/a"),
    (Situation(variables: "UNUM_SECRETS_DIR=/no/a", files: ["unum": shop]), "/no/a/tokens"),
    (Situation(variables: "TOKEN_FILE=/no/a", files: ["unum": shop]), "/no/a"),
    (Situation(files: ["unum": shop + "TOKEN_FILE=/no/a"]), "/no/a"),
    (Situation(options: "--cluster rollout", variables: "SECRETS_DIR=/no/a", files: twoClusters), "/no/rollout/tokens"),
    // Neither a given address nor the default port gets a local node's token.
    (Situation(options: ":8080", files: ["unum": shop]), nil),
    (Situation(variables: "UNUM_ADDR=:8080 TOKEN_FILE=/no/a"), nil),
    (Situation(files: twoClusters), nil),
  ]

  @Test(arguments: tokens)
  func `a token comes from a flag, a client's variable or the asked node`(situation: Situation, path: String?) throws {
    #expect(try situation.target().tokens()?.path == path)
  }

  static let origins: [(Situation, String?)] = [
    (Situation(options: "a", variables: "UNUM_ADDR=b"), nil),
    (Situation(variables: "UNUM_ADDR=b"), "The address is from UNUM_ADDR"),
    (Situation(variables: "CLUSTER_NAME=a"), "The node was chosen by CLUSTER_NAME=a in the environment"),
    (Situation(files: ["unum": shop]), "The node was chosen by /etc/default/unum"),
    (Situation(), "The address is the default"),
  ]

  @Test(arguments: origins)
  func `an address that was not typed says where it came from`(situation: Situation, origin: String?) throws {
    #expect(try situation.target().originDescription == origin)
  }

  @Test(arguments: [
    Situation(files: twoClusters),
    Situation(variables: "HTTP_ADDR=:1", files: twoClusters),
    Situation(files: ["unum": comments, "unum@rollout": rollout]),
  ])
  func `a bare write is refused among several clusters`(situation: Situation) throws {
    let target = try situation.target()

    #expect(throws: ConfigurationError.self) { try target.requireOneCluster() }
  }

  @Test(arguments: [
    Situation(options: "--cluster shop", files: twoClusters),
    Situation(options: ":8080", files: twoClusters),
    Situation(variables: "UNUM_ADDR=:8080", files: twoClusters),
    // A backup, a watch's file and a second node of the same cluster are no other clusters.
    Situation(files: ["unum": shop, "unum@rollout.bak": rollout, "unum-watch@other": rollout, "unum@second": shop]),
  ])
  func `a write needs only one cluster, its name or an address`(situation: Situation) throws {
    try situation.target().requireOneCluster()
  }

  @Test func `a unit's unreadable file affects only its cluster, but the main file could describe any`() throws {
    let own = try Situation(options: "--cluster private", files: ["unum@private": nil]).target()
    let other = try Situation(options: "--cluster other", files: ["unum@private": nil]).target()
    let besideMainFile = try Situation(options: "--cluster other", files: ["unum": nil]).target()

    #expect(throws: ConfigurationError.self) { try own.addresses() }
    #expect(other.warning == nil)
    #expect(besideMainFile.warning != nil)
    #expect(try besideMainFile.addresses() == ["127.0.0.1"])
  }

  @Test func `beside an unreadable main file, the default port is not asked for just any cluster`() throws {
    let target = try Situation(files: ["unum": nil]).target()

    #expect(throws: ConfigurationError.self) { try target.addresses() }
  }
}
