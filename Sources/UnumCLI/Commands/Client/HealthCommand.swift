// `unum health`: asks the local node's `/readyz` or `/livez`. The exit status is the result.
//
// It is for health checks that run a command, such as Docker's, so the image needs no other HTTP client. A marker file
// would not do: it would still say "ready" while the server hangs, and the image is read-only.

import ArgumentParser
import Unum
import UnumClient
import UnumHTTP
import UnumSystem
import UnumText

struct HealthCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "health",
    abstract: "Ask whether the local node is ready.",
    discussion: """
      Prints one line, and the node's alarms if you have read access. The exit status is 0 if the node is ready, even \
      with alarms, and 1 if it is not ready or does not answer. Addresses work as for unum get, but UNUM_ADDR is \
      ignored.

      With --live, the status is 0 if the node answers, ready or not. Use that for a check that can get the node \
      killed, because readiness depends on other nodes.
      """)

  /// The node's HTTP address. The option is named like the node's own, so that the node and this check can share the
  /// variable HTTP_ADDR.
  @Option(
    help: ArgumentHelp(
      "Where the node serves HTTP [HTTP_ADDR; default: \(Setting.http.defaultText)]", valueName: "ip:port"))
  var http: String?
  @Flag(help: "Check only that the node runs.")
  var live = false
  @Flag(help: "Print JSON.") var json = false
  @Argument(
    help: ArgumentHelp("Nodes to ask, in place of the local one.", valueName: "address"),
    completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var trust: TrustOptions

  /// The time for all requests: below the 3 s after which Docker kills its check. A response takes a millisecond.
  private static let timeLimit: Duration = .seconds(2)

  /// The result of a check.
  private struct Report: Encodable {
    var passed: Bool
    var detail: String
    var state: Readiness?
    var alarms: [Alarm]?
  }

  /// The addresses to ask; empty for the local node.
  private func targets() throws -> [String] {
    guard let http else { return addresses }
    guard addresses.isEmpty else {
      throw ConfigurationError(
        given: "--http \(http)", problem: "cannot be used with an address", remedy: "give only one of them")
    }
    let address = try OptionSources(flags: ["http": http]).localHTTPAddress()
    return ["\(address)"]
  }

  /// The variables that apply. UNUM_ADDR leads away from the local node, and the secrets beside it are meant for others.
  private var environment: [String: String] {
    let variables = CurrentProcess.variables
    guard addresses.isEmpty, CurrentProcess.nonEmptyVariable(Setting.Client.addressVariable) != nil else {
      return variables
    }
    return variables.filter { !Setting.Client.variables.contains($0.key) }
  }

  func run() async throws {
    let setup = try makeSetup(for: Target(targets(), flags: trust, environment: environment))
    let deadline = ContinuousClock.now + Self.timeLimit
    var report: Report
    var failure: CommandError?
    do throws(StoreError) {
      let response = try await live ? setup.client.requireAlive() : setup.client.requireReady()
      report = Report(passed: true, detail: response.text, state: response.state)
      report.alarms = await alarms(of: setup, until: deadline)
    } catch {
      report = Report(passed: false, detail: message(for: error, of: setup.target))
      failure = CommandError(error, detail: report.detail)
      if error.code.isRetryable, error.hasNodeResponse { report.alarms = await alarms(of: setup, until: deadline) }
    }
    try finish(with: report, failure: failure)
    await UnresolvedNames.warnAfterWork(of: setup.client)
  }

  private func makeSetup(for target: Target) throws -> ClientSetup {
    // The local node reports its readiness without secrets, so only a file that a flag names can fail the check.
    let loadsSecrets = !addresses.isEmpty || !trust.secretFlags.isEmpty
    do {
      return try ClientSetup(target, timeout: Self.timeLimit, loadsSecrets: loadsSecrets)
    } catch var failure as CommandError {
      // Docker reserves 2, our usual status for "no response".
      failure.exitCode = .failure
      throw failure
    }
  }

  private func message(for error: StoreError, of target: Target) -> String {
    let label = live ? "not alive" : "not ready"
    let origin = error.failures.contains(where: \.mayBeWrongNode) ? target.askedNode?.origin : nil
    return "\(label): \(error.failures.formatted)".adding(sentence: origin)
  }

  /// The alarms, if the node sends them in time. They do not affect the exit status, so errors are ignored.
  private func alarms(of setup: ClientSetup, until deadline: ContinuousClock.Instant) async -> [Alarm]? {
    if !setup.client.hasToken {
      // Half of the time is kept for the request, which may need no token.
      let timeLeft = deadline - .now
      await BlockingWorker().run(within: timeLeft / 2) { _ = try? setup.target.loadSecrets(into: setup.client) }
    }
    return try? await setup.client.localStatus(within: deadline - .now).alarms
  }

  /// Prints the report, and throws the exit status 1 after a failure.
  private func finish(with report: Report, failure: CommandError?) throws {
    if json {
      Terminal.printLine(JSON.text(merging: report, failure))
    } else {
      Terminal.printLine(UntrustedText.line(SecretRedactor.redacted(report.detail)))
      for alarm in report.alarms ?? [] {
        Terminal.printLine(UntrustedText.line("\(alarm.headline). \(alarm.remedy)."))
      }
    }
    if failure != nil { throw ExitCode.failure }
  }
}
