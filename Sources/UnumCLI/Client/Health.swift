// `unum health`: asks the node on this machine or in this container whether it is ready. The exit status is the answer.
//
// It is for anything that runs commands as health checks, such as Docker: the image then needs no other HTTP client. It
// asks over HTTP as any client would, so it also catches a node whose server hangs. Rejected: a file that the node
// touches (the image is read-only, and a node that hangs leaves it there).

import ArgumentParser
import AsyncHTTPClient
import Unum
import UnumClient
import UnumCore
import UnumHTTP

/// Asks the local node's `/readyz`.
struct Health: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "health",
    abstract: "Ask the node on this machine whether it is ready.",
    discussion: "Prints one line. The exit status is 0 if the node is ready, and 1 if it is not or does not answer.")

  /// Named like the node's own option, so that one environment serves both.
  @Option(
    help: ArgumentHelp(
      "Where the node serves HTTP [HTTP_ADDR; default: \(Setting.named("http").defaultText)]", valueName: "ip:port"))
  var http: String?

  func run() async throws {
    let target = try Health.target(.ofProcess(["http": http]))
    do {
      let client = try ClusterClient(
        addresses: ["\(target)"], timeout: Health.timeLimit, httpClient: HTTPClient.ofProcess.get())
      return Health.say(try await client.readiness())
    } catch ClientError.unavailable(let failures) {
      // A node's own line begins with "not ready" too.
      for failure in failures { Health.say(failure.refusal?.detail ?? "not ready: \(failure)") }
    } catch {
      Health.say("not ready: \(error)")
    }
    throw ExitCode.failure
  }

  private static func say(_ line: String) { Terminal.say(ForeignText.visible(line, limit: .max)) }

  /// An answer takes a millisecond. Docker's check allows three seconds, and our own message beats being killed by it.
  private static let timeLimit: Duration = .seconds(2)

  /// The address at which its own machine reaches a node with these options.
  static func target(_ options: GivenOptions) throws -> Address {
    let http = Setting.named("http")
    let bound = try options.resolve([http]).server.bindAddress()
    guard bound.port != 0 else {
      throw ConfigurationError(
        given: options.given(http)?.description ?? "", problem: "with port 0 the node takes any free port",
        remedy: "give the port that its first log line names with --http")
    }
    // A socket bound to all addresses also listens on loopback, and one bound to `::` also takes IPv4.
    return bound.isUnspecified ? Address(ipv4: 0x7F00_0001, port: bound.port) : bound
  }
}
