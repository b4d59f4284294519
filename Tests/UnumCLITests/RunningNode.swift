// A node as a process, which tests query over HTTP with `curl`, the client that people use.

import Foundation
import TestHelpers
import Testing

/// `unum serve` on free loopback ports, with the addresses that its first line names.
final class RunningNode {
  let process: Running
  let name: String
  let gossip: String
  let http: String

  /// Starts a node, with these limits on open files if any, and waits for its start-up line.
  /// - Parameter isService: whether it runs without the test runner's terminal, so that SIGHUP does not end it.
  init(
    _ name: String, join: [String] = [], gossip: String = "127.0.0.1:0", advertise: String? = nil,
    http: String = "127.0.0.1:0", cluster: String = "program tests", options: [String] = [],
    environment: [String: String] = [:], openFiles: (soft: Int, hard: Int)? = nil, isService: Bool = false
  ) async throws {
    self.name = name
    var program: String?
    var arguments = ["--name", name, "--bind", gossip] + options
    if !join.isEmpty { arguments += ["--join", join.joined(separator: ",")] }
    if let advertise { arguments += ["--advertise", advertise] }
    if let openFiles {
      // The shell becomes the node, with the same process ID.
      let limits = "ulimit -Sn \(openFiles.soft) && ulimit -Hn \(openFiles.hard) && exec \"$0\" \"$@\""
      arguments = ["-c", limits, Running.unum] + arguments
      program = "/bin/bash"
    } else if isService {
      arguments = ["-c", "import os, sys; os.setsid(); os.execv(sys.argv[1], sys.argv[1:])", Running.unum] + arguments
      program = "/usr/bin/python3"
    }
    let process = try Running(
      arguments, environment: environment.merging(["HTTP_ADDR": http, "CLUSTER_NAME": cluster]) { $1 },
      program: program)
    self.process = process
    let line = try await waitFor("the start of \(name)") {
      let said = process.standardError
      if !process.isRunning { throw Missed("\(name) ended: \(said)") }
      return said.firstMatch(of: /at (?<gossip>\S+) .*, HTTP (?<http>\S+), cluster/)
    }
    self.gossip = String(line.gossip)
    self.http = String(line.http)
  }

  /// The body of the answer, or nil if there was no good answer.
  func get(_ path: String) async throws -> String? { try await Running.curl("http://\(http)\(path)") }

  func waitUntilReady() async throws { try await eventually("\(name) is ready") { try await get("/readyz") != nil } }

  /// The members that this node lists: names and statuses.
  func members() async throws -> [String: String] {
    struct List: Decodable {
      struct Member: Decodable {
        var name: String
        var status: String
      }
      var members: [Member]
    }
    guard let text = try await get("/members?format=json") else { return [:] }
    let list = try JSONDecoder().decode(List.self, from: Data(text.utf8))
    return Dictionary(list.members.map { ($0.name, $0.status) }) { first, _ in first }
  }
}

/// Waits until each of these nodes has the value.
func expectValue(_ value: String, on nodes: [RunningNode]) async throws {
  for node in nodes { try await eventually("\(value) on \(node.name)") { try await node.get("/get") == value } }
}
