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
      alarms, and 1 if it is not or does not answer. It takes addresses and finds the local node as unum get does, \
      but ignores UNUM_ADDR.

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
    help: ArgumentHelp("Nodes to ask, in place of the local one.", valueName: "address"),
    completion: .nothing)
  var addresses: [String] = []
  @OptionGroup var trust: TrustOptions

  func run() async throws {
    var asked = addresses
    if let http {
      guard addresses.isEmpty else {
        throw ConfigurationError(
          given: "--http \(http)", problem: "an address is given too", remedy: "give one or the other")
      }
      let address = try OptionSources(flags: ["http": http]).localHTTPAddress()
      asked = ["\(address)"]
    }
    if let voter { try await checkSeat(of: voter, at: asked) } else { try await checkReadiness(at: asked) }
  }

  private func checkSeat(of name: String, at asked: [String]) async throws {
    try await ClusterClient.run(asked, trust: trust) { client in
      let problem = try await VoterHealthCheck(name: name, client: client).problem()
      HealthCommand.say(problem.map { "not voting: \($0)" } ?? "voting: \(UntrustedText.name(name)) holds its seat")
      if problem != nil { throw ExitCode.failure }
    }
  }

  private func checkReadiness(at asked: [String]) async throws {
    let node = asked.isEmpty ? trust.localNode : nil
    let local = try node?.address() ?? OptionSources().localHTTPAddress()
    do {
      let client = try ClientSetup.client(
        of: asked.isEmpty ? ["\(local)"] : asked, cluster: trust.cluster ?? node?.knownCluster,
        timeout: HealthCommand.timeLimit)
      // The local node tells its readiness without secrets, so a broken file must not fail the check.
      if addresses.isEmpty { try trust.loadIfTyped(into: client) } else { _ = try trust.load(into: client) }
      if try await report(on: client, node: node) { return }
    } catch is ExitCode {
      // The reason has been printed. Docker reserves the status 2.
      throw ExitCode.failure
    } catch let error as ConfigurationError {
      throw error
    } catch {
      HealthCommand.say("not ready: \(error)")
    }
    throw ExitCode.failure
  }

  /// Prints the node's readiness and its alarms, and returns whether it is ready.
  private func report(on client: ClusterClient, node: LocalNode?) async throws -> Bool {
    let deadline = ContinuousClock.now + HealthCommand.timeLimit
    do {
      HealthCommand.say(try await client.readiness())
      await sayAlarms(of: client, node: node, until: deadline)
      return true
    } catch {
      guard error.code.isRetryable else { throw error }
      // The node's own message already begins with "not ready".
      for failure in error.failures { HealthCommand.say(failure.refusal?.detail ?? "not ready: \(failure)") }
      if error.failures.contains(where: \.isFromNode) { await sayAlarms(of: client, node: node, until: deadline) }
      return false
    }
  }

  /// Prints the alarms, if the node tells them in time. They decide nothing, so any failure here is ignored.
  private func sayAlarms(of client: ClusterClient, node: LocalNode?, until deadline: ContinuousClock.Instant) async {
    // With UNUM_ADDR, the variables' token is meant for other nodes.
    if !client.hasToken, ClusterClient.named([]).isEmpty { _ = try? trust.load(into: client, defaultsOf: node) }
    for alarm in (try? await client.localStatus(within: deadline - .now).alarms) ?? [] {
      Terminal.say(StatusText.printable("\(alarm.headline). \(alarm.remedy)."))
    }
  }

  private static func say(_ line: String) { Terminal.say(UntrustedText.visible(line, limit: .max)) }

  /// The time for all requests: below the 3 s after which Docker kills its check. An answer takes a millisecond.
  private static let timeLimit: Duration = .seconds(2)
}
