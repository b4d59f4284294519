// Simulated nodes that follow a script of faults must reach the stamps and statuses that the design says.

import Testing
import UnumCore
import UnumSimulation

/// The cluster never showed what the model demands.
private struct Disagreement: Error, CustomStringConvertible {
  var description: String
}

@Suite(.simulationThreads) struct ScriptTests {
  /// Runs a script's steps, and expects what the model says wherever the cluster agrees.
  /// - Parameters:
  ///   - perform: does a step; the stamp is the one that, by the model, the node holds after it.
  ///   - agree: waits until these nodes show this; if that takes too long, returns what they show.
  private func take(
    _ script: Script, perform: (ScriptStep, Stamp?) async throws -> Void,
    agree: ([Int], [ScriptView]) async throws -> [ScriptView]
  ) async throws {
    var model = ScriptModel(nodes: script.nodes)
    for (number, step) in script.steps.enumerated() {
      model.take(step)
      switch step {
      case .agree:
        let nodes = model.answering
        let expected = nodes.map(model.view)
        let seen = try await agree(nodes, expected)
        guard seen == expected else {
          let past = script.steps[...number].map { "\($0)" }.joined(separator: ", ")
          throw Disagreement(description: "after \(past): nodes \(nodes) show \(seen) and not \(expected)")
        }
      case .set(let node, _), .notify(let node, _, _): try await perform(step, model.stamp(of: node))
      case .start, .kill, .leave, .stop, .goOn, .cut, .heal: try await perform(step, nil)
      }
    }
  }

  /// Far above the time of any consensus: the slowest, after a partition, takes a few seconds.
  private static let timeLimit: Duration = .seconds(60)

  private func simulated(_ script: Script) async throws {
    var cluster = Cluster(seed: 1)
    for node in 0..<script.nodes {
      cluster.addHost(seeds: (0..<script.nodes).filter { $0 != node }.map { [$0] })
    }
    try await take(script) { step, stamp in
      if let action = action(step, nodes: script.nodes) { cluster.perform(action) }
      let limit = cluster.time + ScriptTests.timeLimit
      switch step {
      // Before the next step, the client has its answer, and the process has ended.
      case .set(let node, _): cluster.run(until: limit) { $0.stamp(of: node) == stamp }
      case .leave(let node): cluster.run(until: limit) { $0.hosts[node].activity == .down }
      case .start, .kill, .stop, .goOn, .notify, .cut, .heal, .agree: break
      }
    } agree: { nodes, expected in
      let limit = cluster.time + ScriptTests.timeLimit
      // A check costs more than a step of a node, so check only now and then, and no more nodes than needed.
      while cluster.violation == nil, cluster.time < limit,
        !zip(nodes, expected).allSatisfy({ view(of: $0, in: cluster) == $1 })
      {
        cluster.run(for: .milliseconds(50))
      }
      if let violation = cluster.violation { throw Disagreement(description: "\(violation)") }
      return nodes.map { view(of: $0, in: cluster) }
    }
  }

  private func action(_ step: ScriptStep, nodes: Int) -> Action? {
    switch step {
    case .start(let node): .start(node)
    case .kill(let node): .crash(node)
    case .leave(let node): .leave(node)
    case .stop(let node): .pause(node)
    case .goOn(let node): .resume(node)
    case .set(let node, let value): .set(node, value)
    case .notify(let node, let ahead, let value): .notify(node, ahead: ahead, value)
    case .cut(let cut): .impair(FaultID(0), impairments(cut, nodes: nodes))
    case .heal: .end(FaultID(0))
    case .agree: nil
    }
  }

  private func impairments(_ cut: Cut, nodes: Int) -> [Impairment] {
    let others = (0..<nodes).filter { !cut.side.contains($0) }
    if cut.isOneWay { return [Impairment(from: cut.side, to: others)] }
    return Impairment.partition([cut.side, others], sparesHTTP: cut.sparesHTTP)
  }

  private func view(of node: Int, in cluster: borrowing Cluster) -> ScriptView {
    let status = cluster.status(of: node)
    let statuses = status.members.map { ($0.name, $0.status.rawValue) }
    return ScriptView(stamp: status.stamp, statuses: Dictionary(statuses) { first, _ in first })
  }

  @Test func `simulated nodes follow every script as the design says`() async throws {
    for seed in 1...20 {
      let nodes = 3 + seed % 4
      do { try await simulated(Script(seed: UInt64(seed), nodes: nodes)) } catch {
        Issue.record("seed \(seed): \(error)")
      }
      await Task.yield()
    }
  }
}
