// How `unum watch` and `unum members` show changes for as long as somebody is watching.

import ArgumentParser
import Unum
import UnumCore

/// Follows events from node to node.
struct Follower {
  let client: NodeClient
  let target: String

  /// Prints events for ever. If a node ends its stream or does not answer, the next one continues after the last event.
  func run(from first: Stamp?, _ line: (ServerEvent) throws -> String?) async throws {
    var (seen, turn, silent, isRefused) = (first, 0, 0, false)
    while true {
      let node = client.nodes[turn % client.nodes.count]
      turn += 1
      let began = ContinuousClock.now
      let isAnswered = try await follow(node, &seen, line)
      silent = isAnswered == true ? 0 : silent + 1
      isRefused = isRefused || isAnswered == false
      // At the start, somebody may have mistyped the address. Later, the nodes will come back.
      if silent == client.nodes.count, seen == first, turn == silent {
        let what = isRefused ? "no node can stream changes now" : "no node answered"
        Terminal.complain("\(what); name others, or set UNUM_ADDR")
        throw ExitCode(isRefused ? 1 : 2)
      }
      // A proxy may end each stream at once. So wait after a round in which nobody answered, or whose last stream was
      // short.
      let isShort = turn % client.nodes.count == 0 && .now - began < .seconds(1)
      if silent >= client.nodes.count || isShort { try await Task.sleep(for: .seconds(1)) }
    }
  }

  private func follow(
    _ node: HostPort, _ seen: inout Stamp?, _ line: (ServerEvent) throws -> String?
  ) async throws -> Bool? {
    var latest = seen
    defer { seen = latest }
    do {
      return try await client.follow(target, of: node, after: latest) { event in
        if let stamp = event.stamp { latest = stamp }
        // A reader that went away, as `head` does, has seen enough.
        if let text = try line(event), try !Terminal.answer(text) { throw ExitCode.success }
      }
    } catch let error where error is OutputFailure || error is ConfigurationError || error is ExitCode {
      throw error
    } catch {
      return nil
    }
  }
}
