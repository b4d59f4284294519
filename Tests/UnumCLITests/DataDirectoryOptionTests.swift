// Where `unum serve` stores its value: in a named directory, in memory, or in its default directory.
//
// Resolving the options touches no file, so none of these paths need exist.

import TestHelpers
import Testing
import Unum

@testable import UnumCLI

@Suite(.ownThreads) struct DataDirectoryOptionTests {
  private func node(_ flags: [String: String] = [:], _ environment: [String: String] = [:], home: String? = "/account")
    throws -> UnumNode.Configuration
  {
    try OptionSources(flags: flags, environment: environment, accountHome: { home }).resolve().node
  }

  // MARK: A choice

  @Test(
    arguments: [
      (flags: ["data": "none"], environment: ["DATA_DIR": "d"], directory: nil),
      (flags: ["data": "None"], environment: [:], directory: nil),
      (flags: [:], environment: ["DATA_DIR": "none"], directory: nil),
      (flags: [:], environment: ["DATA_DIR": ""], directory: nil),
      (flags: ["data": "./none"], environment: [:], directory: "./none"),
      (flags: ["data": "d"], environment: ["DATA_DIR": ""], directory: "d"),
      (flags: [:], environment: ["DATA_DIR": "/d", "STATE_DIRECTORY": "/service"], directory: "/d"),
    ] as [([String: String], [String: String], String?)])
  func `a path names a directory, and none or an empty variable means memory, even without a home`(
    flags: [String: String], environment: [String: String], directory: String?
  ) throws {
    let node = try node(flags, environment, home: nil)

    #expect(node.dataDirectory == directory)
    #expect(node.directoryChoice == .named)
  }

  /// `--data "$DIRECTORY"` with a variable that nobody set must not lose the value.
  @Test func `an empty option is a mistake`() throws {
    let error = try #require(throws: ConfigurationError.self) { try node(["data": ""]) }

    #expect(error.given.hasPrefix("--data"))
    #expect(error.remedy == "give the path of one, or none for memory")
  }

  @Test func `a voter takes the default directory, but not memory`() throws {
    let voter = ["name": "a", "voters": "a,b,c"]

    #expect(try node(voter).dataDirectory == "/account/.local/state/unum/unum-7946")
    for memory in ["none", ""] {
      let error = #expect(throws: ConfigurationError.self) { try node(voter, ["DATA_DIR": memory]) }
      #expect(error?.problem.hasPrefix("a is a voter") == true)
    }
  }

  // MARK: The default

  @Test(
    arguments: [
      (environment: ["STATE_DIRECTORY": "/service", "XDG_STATE_HOME": "/state", "HOME": "/home"], base: "/service"),
      (environment: ["STATE_DIRECTORY": "/service:/second"], base: "/service"),
      (environment: ["XDG_STATE_HOME": "/state", "HOME": "/home"], base: "/state"),
      (environment: ["XDG_STATE_HOME": "/state//"], base: "/state"),
      (environment: ["HOME": "/home"], base: "/home/.local/state"),
      (environment: ["HOME": "/"], base: "/.local/state"),
      (environment: [:], base: "/account/.local/state"),
      // Empty and relative paths are ignored.
      (environment: ["STATE_DIRECTORY": "", "XDG_STATE_HOME": "", "HOME": ""], base: "/account/.local/state"),
      (environment: ["STATE_DIRECTORY": "a", "XDG_STATE_HOME": "./b", "HOME": "c"], base: "/account/.local/state"),
    ] as [([String: String], String)])
  func `the base is the service's directory, or else the user's`(environment: [String: String], base: String) throws {
    let node = try node([:], environment)

    #expect(node.dataDirectory == base + "/unum/unum-7946")
    #expect(node.directoryChoice == (base == "/service" ? .defaultOfService : .defaultOfUser))
  }

  @Test(arguments: [
    (flags: ["bind": ":7000"], name: "unum-7000"),
    (flags: ["bind": "::"], name: "unum-7946"),
    (flags: ["bind": "10.0.0.1"], name: "unum-10.0.0.1-7946"),
    (flags: ["bind": "[fd00::1]:7000"], name: "unum-fd00::1-7000"),
    (flags: ["cluster": "shop"], name: "shop-7946"),
    (flags: ["cluster": "../a/b"], name: "..%2Fa%2Fb-7946"),
    (flags: ["cluster": "a%2Fb"], name: "a%252Fb-7946"),
    (flags: ["join": "a", "advertise": "10.0.0.1:7000", "name": "n1", "http": ":80"], name: "unum-7946"),
  ])
  func `the name has the cluster and the bound address, and nothing else`(flags: [String: String], name: String) throws
  {
    #expect(try node(flags, ["STATE_DIRECTORY": "/service"]).dataDirectory == "/service/unum/" + name)
  }

  @Test(arguments: [nil, "", "nowhere"])
  func `without a home, the error names both ways out`(home: String?) {
    let error = #expect(throws: ConfigurationError.self) { try node(home: home) }

    #expect(
      error?.description
        == "without --data (DATA_DIR): this user has no home in which to store the value; "
        + "name a directory, or none for memory")
  }
}
