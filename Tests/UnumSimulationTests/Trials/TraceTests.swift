// The text of a trace: every line that people see when they replay a seed.
//
// Host 0 is called "n0". A line with "--" is an action on the cluster. The "whole" trace also has each event that a
// node gets ("<<") and all that it sends (">>").

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct TraceTests {
  /// Options under which each node logs one line, when it becomes ready.
  private static let tracing = Trace.Options { report, _ in
    if case .ready = report { ["its log"] } else { [] }
  }

  /// The lines that these actions add to a trace, without their times. Hosts 0 and 1 run, and host 2 is down.
  private func traceLines(_ actions: Action..., isWhole: Bool = false) -> [String] {
    var cluster = Cluster(seed: 1, tracing: Trace.Options(isWhole: isWhole, log: Self.tracing.log))
    for _ in 0..<3 { cluster.addHost() }
    cluster.perform(.start(0))
    cluster.perform(.start(1))
    cluster.run(for: .seconds(4))
    let before = cluster.trace.lines.count
    for action in actions { cluster.perform(action) }
    return cluster.trace.lines[before...].map { line in
      let endOfTime = line.firstIndex(of: " ")!
      return String(line[endOfTime...].dropFirst())
    }
  }

  /// A fault's label comes from its ID. Low IDs belong to the first kind of fault, so the lines below say "loss".
  @Test(
    arguments: [
      (.start(2), "n2 starts"),
      (.crash(0), "n0 is killed"),
      (.move(2), "n2 gets another address"),
      (.pause(1), "n1 is stopped"),
      (.turnClock(1, by: .milliseconds(-1500)), "n1's wall clock is turned by -1.5 s"),
      (.turnClock(0, by: .seconds(-7200)), "n0's wall clock is turned by -7200 s"),
      (.shiftUptime(0, by: .seconds(5)), "n0's uptime jumps by 5 s"),
      (.drift(2, -20), "n2's clocks run 20 ppm too slow"),
      (.slow(0, .milliseconds(300)), "n0 is busy: up to 0.3 s late"),
      (.refuseHTTP(1, true), "n1's HTTP port refuses"),
      (.map(FaultID(6), 1, .symmetric), "loss 6: n1 is behind a gateway (symmetric)"),
      (.advertise(2, as: 0), "n2 will advertise n0's address"),
      (.advertise(2, as: nil), "n2 will advertise its own address"),
      (.loseNames(FaultID(7)), "loss 7: no name resolves"),
      (.end(FaultID(990_001)), "fault 990001 ends"),
      (
        .name(NameServerBehaviour(order: .rotated, maximumAddresses: 3, strays: 2)),
        "the name server lists rotated, 3 at most, 2 addresses that nobody has"
      ),
      (
        .flood(FaultID(9), 1, Flood(.some(10), .introductions)),
        "loss 9: n1 is flooded with introductions by 10 addresses outside, 3000 a second"
      ),
      (.misname(FaultID(8), .stale), "loss 8: names stand for stale addresses"),
      (.noise(0), "the adversary sends n0 random bytes"),
      (.lie(1), "the adversary sends n1 a well-formed lie"),
      (.forge(1, as: 0), "the adversary sends n1 a lie from n0's address"),
      (.notify(1, ahead: 2, 8), "somebody outside notifies n1 of 8, 2 generations ahead"),
      (.impair(FaultID(1), Impairment.partition([[0], [1], []])), "loss 1: nothing passes between n0 | n1"),
      (
        .impair(FaultID(1), [Impairment(from: [0, 1], to: [2], loss: 0.255)]), "loss 1: 25.5 % is lost from n0 n1 to n2"
      ),
      (
        .impair(FaultID(2), Impairment.partition([[0], [1, 2], [3]])), "loss 2: nothing passes between n0 | n1 n2 | n3"
      ),
      (
        .impair(FaultID(3), Impairment.partition([[0], [1]], sparesHTTP: true)),
        "loss 3: only HTTP passes between n0 | n1"
      ),
    ] as [(Action, String)])
  func `each action on a cluster is described in words`(action: Action, words: String) {
    #expect(traceLines(action) == ["-- \(words)"])
  }

  @Test func `a write is described with its result`() {
    let stamp = "5 of generation \(HostClock.epoch + 4_000_001)"
    #expect(
      traceLines(.set(0, 5)) == [
        "-- a client sets 5 on n0", "n0 holds \(stamp)", "n0 answers request 1: it is \(stamp)",
      ])
  }

  @Test func `a refused notify is described with its result`() {
    let host = 0
    let value: Int64 = 9

    // The ceiling is the highest generation that the host accepts. A negative distance is above it.
    let lines = traceLines(.notifyNearCeiling(host, below: -3, value))

    #expect(lines.first == "-- somebody outside notifies n0 of 9, 3 generations above its ceiling")
    #expect(lines.last?.hasPrefix("n0 answers request 1: above generation ") == true)
  }

  @Test func `every fault of the network is described`() {
    var conditions = NetworkConditions.none
    conditions.loss = 0.1
    conditions.burst = 0.004
    conditions.burstLength = .milliseconds(120)
    conditions.delay = .milliseconds(30)
    conditions.jitter = .milliseconds(70)
    conditions.tail = 0.03
    conditions.tailDelay = .milliseconds(12)
    conditions.duplication = 1
    conditions.reordering = 0.5
    conditions.reorderDelay = .milliseconds(20)
    conditions.corruption = 0.02
    conditions.truncation = 0.01
    conditions.replay = 0.09

    #expect(
      traceLines(.worsen(FaultID(1), conditions)) == [
        "-- loss 1: 10 % is lost, 0.4 % starts an outage of 0.12 s, takes 0.03 s to 0.1 s, "
          + "3 % is held up for 0.012 s or far longer, 100 % comes twice, 50 % waits up to 0.02 s more, "
          + "2 % is corrupted, 1 % is cut short, 9 % is followed by a replay"
      ])
  }

  @Test func `a write that waits is reported when it completes`() {
    var cluster = Cluster(seed: 1, tracing: Trace.Options { _, _ in [] })
    cluster.startHosts(3)

    cluster.write(5, on: 1)
    cluster.run(for: .seconds(9))

    let lines = cluster.trace.lines
    #expect(lines.count { $0.hasSuffix("-- a client sets 5 on n1") } == 1)
    #expect(lines.count { $0.contains("n1 answers request 1: it is 5 of generation ") } == 1, "\(lines)")
    #expect(!lines.contains { $0.contains("n0 answers") }, "the results of notifies must be left out")
  }

  @Test func `a small share keeps its digits, and whole seconds have no fraction`() {
    var conditions = NetworkConditions.none
    conditions.burst = 0.0004
    conditions.burstLength = .seconds(1)

    #expect(traceLines(.worsen(FaultID(1), conditions)) == ["-- loss 1: 0.04 % starts an outage of 1 s"])
  }

  @Test func `an action that does not apply to its host's state is left out`() {
    let lines = traceLines(
      // These need a host that is down.
      .start(0), .move(0), .drift(0, 5),
      // These need a host that runs.
      .crash(2), .pause(2), .leave(2), .set(2, 1), .notify(2, ahead: 1, 1), .refuseHTTP(2, true),
      // These end a fault that has not begun.
      .resume(0), .slow(1, .zero), .refuseHTTP(1, false))

    #expect(lines == [])
  }

  @Test func `an idle cluster's trace has only each node's start and its log`() {
    var cluster = Cluster(seed: 1, tracing: Self.tracing)
    cluster.startHosts(3)
    cluster.run(for: .seconds(30))

    #expect(cluster.trace.lines.count { $0.hasSuffix(" its log") } == 3)
    #expect(cluster.trace.lines.count == 6, "\(cluster.trace.lines)")
  }

  @Test func `the whole trace shows requests as events`() {
    let lines = traceLines(.set(0, 5), .leave(0), isWhole: true)

    for words in ["n0 << request 1: set 5", "n0 << it is asked to leave", "n0 has left, "] {
      #expect(lines.contains { $0.hasPrefix(words) }, "\(words) in \(lines)")
    }
  }

  @Test func `the whole trace shows timers, look-ups, notifies and datagrams`() {
    var cluster = Cluster(seed: 1, tracing: Trace.Options(isWhole: true) { _, _ in [] })
    cluster.startHosts(2)
    cluster.run(for: .seconds(3))

    let datagramLine = #/n[01] (<<|>>) \w+ of \d+ bytes (from|to) 10\.0\.0\.[12]:7946/#
    for words in [
      "<< its timer fires", ">> looks up seed 0", "<< seed 0 is at 10.0.0.1:7946", ">> notify of ", "n1 << ",
    ] {
      #expect(cluster.trace.lines.contains { $0.contains(words) }, "\(words)")
    }
    #expect(cluster.trace.lines.count { $0.contains(datagramLine) } > 10)
  }
}
