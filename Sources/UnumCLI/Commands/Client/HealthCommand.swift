// `unum health`: asks the local node's `/readyz`, or runs a `VoterHealthCheck`. The exit status is the answer.
//
// It is for health checks that run a command, such as Docker's, so the image needs no other HTTP client. Asking over
// HTTP also catches a hung server. A marker file would outlast a hang, and the image is read-only.

import ArgumentParser
import Unum
import UnumClient
import UnumHTTP
import UnumText

struct HealthCommand: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "health",
    abstract: "Ask whether the local node, or a voter, is ready.",
    discussion: """
      Prints one line, and the node's alarms if you may read. The exit status is 0 if the node is ready, even with \
      alarms, and 1 if it is not or does not answer. With --cluster and no --http, it finds the node's port in \
      /etc/default.

      With --voter it is 0 only if that voter is ready, holds its seat, and reaches a quorum. The voter itself is \
      asked. Any node can say where it is, but with a token and without TLS, give its own address. Addresses and \
      tokens then work as for unum get.
      """)

  /// The node's HTTP address. The option is named like the node's own, so that one environment serves both.
  @Option(
    help: ArgumentHelp(
      "Where the node serves HTTP [HTTP_ADDR; default: \(Setting.named("http").defaultText)]", valueName: "ip:port"))
  var http: String?
  @Option(help: ArgumentHelp("Check that the voter with this name holds its seat.", valueName: "name"))
  var voter: String?
  @Argument(
    help: ArgumentHelp("With --voter: nodes to ask, in place of the one on this machine.", valueName: "address"),
    completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    if let address = addresses.first, voter == nil || http != nil {
      throw ConfigurationError(
        given: address, problem: "addresses are only for --voter, in place of --http",
        remedy: voter == nil ? "name the node on this machine with --http <ip:port>" : "give one or the other")
    }
    if let voter { try await checkSeat(of: voter) } else { try await checkReadiness() }
  }

  private func checkSeat(of name: String) async throws {
    let usesHTTPAddress = http != nil || hasHTTPAddress && ClusterClient.named(addresses).isEmpty
    let asked = usesHTTPAddress ? ["\(try target())"] : addresses
    try await ClusterClient.run(asked, trust: trust) { client in
      let problem = try await VoterHealthCheck(name: name, client: client).problem()
      HealthCommand.say(problem.map { "not voting: \($0)" } ?? "voting: \(UntrustedText.name(name)) holds its seat")
      if problem != nil { throw ExitCode.failure }
    }
  }

  private func checkReadiness() async throws {
    let target = try target()
    do {
      var configuration = ClusterClient.Configuration(addresses: ["\(target)"], cluster: trust.cluster)
      configuration.timeout = HealthCommand.timeLimit
      let client = try ClusterClient(configuration)
      try trust.loadIfTyped(into: client)
      if try await report(on: client) { return }
    } catch let error as ConfigurationError {
      throw error
    } catch {
      HealthCommand.say("not ready: \(error)")
    }
    throw ExitCode.failure
  }

  /// Prints the node's readiness and its alarms, and returns whether it is ready.
  private func report(on client: ClusterClient) async throws -> Bool {
    let deadline = ContinuousClock.now + HealthCommand.timeLimit
    do {
      HealthCommand.say(try await client.readiness())
      await sayAlarms(of: client, until: deadline)
      return true
    } catch {
      guard error.code.isRetryable else { throw error }
      // The node's own message already begins with "not ready".
      for failure in error.failures { HealthCommand.say(failure.refusal?.detail ?? "not ready: \(failure)") }
      if error.failures.contains(where: \.isFromNode) { await sayAlarms(of: client, until: deadline) }
      return false
    }
  }

  /// Prints the alarms, if the node tells them in time. They decide nothing, so any failure here is ignored.
  private func sayAlarms(of client: ClusterClient, until deadline: ContinuousClock.Instant) async {
    // With UNUM_ADDR, the variables' token is meant for other nodes.
    if !client.hasToken, ClusterClient.named([]).isEmpty {
      _ = try? trust.load(into: client, defaultsOf: hasHTTPAddress ? nil : trust.localNode)
    }
    for alarm in (try? await client.localStatus(within: deadline - .now).alarms) ?? [] {
      Terminal.say(StatusText.printable("\(alarm.headline). \(alarm.remedy)."))
    }
  }

  private static func say(_ line: String) { Terminal.say(UntrustedText.visible(line, limit: .max)) }

  /// The time for all requests: below the 3 s after which Docker kills its check. An answer takes a millisecond.
  private static let timeLimit: Duration = .seconds(2)

  /// The address that `--http` or its variable gives, or else that of this machine's node of the cluster.
  private func target() throws -> Address {
    if !hasHTTPAddress, let node = trust.localNode { return try node.address() }
    return try OptionSources.ofProcess(["http": http]).localHTTPAddress()
  }

  private var hasHTTPAddress: Bool { OptionSources.ofProcess(["http": http]).given(.named("http")) != nil }
}
