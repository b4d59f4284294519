// The program from outside: what it prints, where, and the status with which it ends.

import Foundation
import TestHelpers
import Testing
import Unum

@testable import UnumCLI

@Suite(.ownThreads) struct CommandTests {
  @Test(arguments: [
    ["--bind", "10.0.0.300"], ["serve", "--http", "x"], ["--nope"], ["nonsense"], ["--name"],
    ["--advertise", "0.0.0.0"], ["--join", "a b"], ["--join", ""], ["--log-level", "loud"],
    ["--name", "two\nlines", "--bind", "x\ny"], ["local", "--nodes", "0"], ["local", "--nodes", "101"],
    ["local", "--nodes", "many"], ["local", "--http-port", "65536"], ["local", "--log-format", "xml"],
  ])
  func aWrongOptionIsOneLineAndStatus64(arguments: [String]) async throws {
    let outcome = try await Running.run(arguments)
    #expect(outcome.status == 64)
    #expect(outcome.complaints.count == 1, "\(outcome.standardError)")
    #expect(outcome.standardError.hasPrefix("unum: "))
    #expect(outcome.standardError.hasSuffix("\n"))
    #expect(outcome.standardOutput == "")
  }

  @Test(arguments: [
    (["--port", "8080"], ["--http :<port>", "--bind :<port>", "--join <host>"]),
    (["serve", "--seeds", "a"], ["--join <host[:port],…>"]), (["--cluster-addr", "a"], ["--join <host[:port],…>"]),
    (["local", "--port", "1"], ["--http-port <port>"]), (["--jion", "a"], ["did you mean --join?"]),
    (["--loglevel", "info"], ["did you mean --log-level?"]),
  ])
  func `another program's option gets ours as a suggestion`(arguments: [String], proposals: [String]) async throws {
    let outcome = try await Running.run(arguments)
    #expect(outcome.status == 64)
    #expect(outcome.complaints.count == 1)
    for proposal in proposals { #expect(outcome.standardError.contains(proposal), "\(outcome.standardError)") }
  }

  @Test(arguments: [["--fort", "1"], ["--x", "1"], ["keygen", "--port", "1"]])
  func `an option that resembles none of ours gets no suggestion`(arguments: [String]) async throws {
    let outcome = try await Running.run(arguments)
    let option = arguments[arguments.count - 2]
    let help = arguments[0] == "keygen" ? "unum help keygen" : "unum help serve"
    #expect(outcome.standardError == "unum: Unknown option '\(option)' (see \(help))\n")
  }

  /// An option that got lost on its way would be accepted whatever its value.
  @Test(arguments: Setting.all.filter { $0.value != .flag }.map(\.flag))
  func `the value of every option is read`(flag: String) async throws {
    let outcome = try await Running.run([flag, "\u{1}"])
    #expect(outcome.status == 64)
    #expect(outcome.standardError.hasPrefix("unum: \(flag) "), "\(outcome.standardError)")
  }

  @Test func aWrongVariableIsNamedWithItsValue() async throws {
    let outcome = try await Running.run([], environment: ["CLUSTER_ADDR": "10.0.0.300"])
    #expect(outcome.status == 64)
    #expect(outcome.complaints.count == 1)
    #expect(outcome.standardError.contains("CLUSTER_ADDR=10.0.0.300: "))
  }

  @Test func versionIsOnStandardOutput() async throws {
    let outcome = try await Running.run(["--version"])
    #expect(outcome.status == 0)
    #expect(outcome.standardOutput == UnumNode.version + "\n")
    #expect(outcome.standardError == "")
  }

  @Test(arguments: [["--help"], ["help"], ["-h"]])
  func `the help fits a screen and lists every command`(arguments: [String]) async throws {
    let outcome = try await Running.run(arguments, environment: ["COLUMNS": "80"])
    #expect(outcome.status == 0)
    #expect(outcome.standardError == "")
    #expect(outcome.standardOutput.count { $0 == "\n" } <= 24, "\(outcome.standardOutput)")
    for command in Subcommand.all { #expect(outcome.standardOutput.contains("\n  \(command.name) ")) }
  }

  @Test func `the help of serve has every option and variable in a titled group`() async throws {
    let help = try await Running.run(["serve", "--help"]).standardOutput
    let groups = help[..<(try #require(help.firstRange(of: "\nOPTIONS:\n")).lowerBound)]
    for setting in Setting.all {
      #expect(groups.contains("\n  \(setting.usage)") && groups.contains("[\(setting.variable);"), "\(setting.flag)")
    }
  }

  @Test func aReaderThatWentAwayIsNoCrash() async throws {
    // The pipe's only reader is gone before anything is written.
    let script = """
      pipe=$(mktemp -u) && mkfifo "$pipe" && exec 3<> "$pipe" 4> "$pipe" 3<&- && rm "$pipe" && exec "$0" --help >&4
      """
    let outcome = try await Running.run(["-c", script, Running.unum], program: "/bin/bash")
    #expect(outcome.status == 0, "\(outcome.standardError)")
  }

  @Test(
    .enabled(if: TestMachine.isLinux, "needs /dev/full"))
  func outputThatDoesNotFitOnTheDiskIsAFailure() async throws {
    let script = "exec \"$0\" keygen > /dev/full"
    let outcome = try await Running.run(["-c", script, Running.unum], program: "/bin/bash")
    #expect(outcome.status == 1)
    #expect(outcome.standardError == "unum: standard output: cannot be written: No space left on device\n")
  }

  /// Otherwise the first socket or timer gets its number, and the output goes into that.
  @Test func noOtherFileTakesThePlaceOfAClosedStandardOutput() async throws {
    let script = "exec \"$0\" keygen <&- >&-"
    let outcome = try await Running.run(["-c", script, Running.unum], program: "/bin/bash")
    #expect(outcome.status == 1)
    #expect(outcome.standardError == "unum: standard output: cannot be written: Bad file descriptor\n")
  }

  @Test func `lines of the log that get lost are counted while the node runs`() async throws {
    // Somebody reads the first line, and then closes the pipe.
    let script = """
      exec "$0" --bind 127.0.0.1:0 --http 127.0.0.1:0 --report-interval 1 2> >(read -r line; echo "$line")
      """
    let node = try Running(["-c", script, Running.unum], program: "/bin/bash")
    let http = try await waitFor("its first line") {
      node.standardOutput.firstMatch(of: /HTTP (\S+), cluster/).map { "http://\($0.output.1)" }
    }
    _ = try await waitFor("lost lines") {
      let page = try await Running.curl(http + "/metrics") ?? ""
      let dropped = page.firstMatch(of: /\nunum_log_lines_dropped_total (\d+)/).flatMap { Int($0.output.1) }
      return dropped.flatMap { $0 > 0 ? $0 : nil }
    }
  }

  /// The page is generated from what `--experimental-dump-help` prints.
  @Test func `the manual page has every command and option in the present words`() async throws {
    let root = URL(fileURLWithPath: #filePath).appendingPathComponent("../../..").standardized
    let page = try String(contentsOf: root.appendingPathComponent("deploy/unum.1"), encoding: .utf8)
      .replacing("\n", with: " ").replacing("\\%", with: "")
    let help = try await Running.run(["--experimental-dump-help"]).standardOutput
    let texts = try help.matches(of: /"abstract" : (".*")/).map {
      try JSONDecoder().decode(String.self, from: Data($0.output.1.utf8))
    }
    #expect(texts.count > 50)
    for text in texts { #expect(page.contains(text), "run deploy/manual") }
  }

  @Test(arguments: [("serve", "info"), ("local", "warning")])
  func `the help names the subcommand's own log level`(command: String, level: String) async throws {
    let outcome = try await Running.run([command, "--help"])
    #expect(outcome.standardOutput.contains(try Regex("LOG_LEVEL;\\s+default:\\s+\(level)\\]")))
  }

  @Test(arguments: [(["--bind"], ["--http", "127.0.0.1:0"]), (["--http"], ["--bind", "127.0.0.1:0"])])
  func aPortInUseIsOneLineThatNamesAddressAndOption(option: [String], rest: [String]) async throws {
    let first = try await RunningNode("first")
    let taken = option == ["--bind"] ? first.gossip : first.http
    let outcome = try await Running.run(option + [taken] + rest)
    #expect(outcome.status == 1)
    #expect(outcome.complaints.count == 1, "\(outcome.standardError)")
    #expect(outcome.standardError.contains(taken))
    #expect(outcome.standardError.contains(option[0]))
  }

  @Test func localNamesItsPortOptionWhenAPortIsInUse() async throws {
    let first = try await RunningNode("first")
    let port = try #require(first.http.split(separator: ":").last)
    let outcome = try await Running.run(["local", "--nodes", "1", "--http-port", String(port)])
    #expect(outcome.status == 1)
    #expect(outcome.complaints.count == 1, "\(outcome.standardError)")
    #expect(outcome.standardError.contains("--http-port"))
  }
}
