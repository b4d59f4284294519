// Times an embedded node: how long a read takes, and how long a write takes to reach a reader on another node.

import Logging
import NIOPosix
import Unum

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

enum Embedded {
  private static let silentLogger = Logger(label: "") { _ in SwiftLogNoOpLogHandler() }

  /// Runs five nodes on one loop, and prints both times.
  static func measure(writes: Int) async throws {
    let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1)
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      var nodes: [UnumNode] = []
      for _ in 0..<5 {
        let seeds = nodes.compactMap { $0.address?.description }
        let node = UnumNode(
          configuration: .init(seeds: seeds, bind: "127.0.0.1:0", dataDirectory: nil), eventLoopGroup: loop,
          logger: silentLogger)
        tasks.addTask { try await node.run() }
        try await node.waitUntilReady()
        nodes.append(node)
      }
      // Wait until the first node lists all five.
      for await _ in nodes[0].memberEvents where nodes[0].members.count == 5 { break }
      // The timed reads expect a generation above zero.
      try await nodes[0].set(0)
      print("node.current: \(nanosecondsForARead(of: nodes[0])) ns")
      let times = try await spreadTimes(from: nodes[0], to: Array(nodes[1...]), writes: writes).sorted()
      let median = times[writes / 2]
      let percentile99 = times[writes * 99 / 100]
      print("set to updates: median \(median.microseconds) µs, 99 % \(percentile99.microseconds) µs")
      tasks.cancelAll()
    }
  }

  /// Starts this many nodes at once, with one loop for each core. Prints how long the joins and a write take.
  static func measure(nodeCount count: Int) async throws {
    let loops = MultiThreadedEventLoopGroup.singleton
    let start = ContinuousClock.now
    let memoryBefore = try residentMegabytes()
    let nodes = (0..<count).map { number in
      let configuration = UnumNode.Configuration(
        seeds: [loopbackAddress(0)], bind: loopbackAddress(number), dataDirectory: nil)
      return UnumNode(configuration: configuration, eventLoopGroup: loops, logger: silentLogger)
    }
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      for node in nodes { tasks.addTask { try await node.run() } }
      for node in nodes {
        while node.members.count(where: { $0.status == .alive }) < count {
          try await Task.sleep(for: .milliseconds(50))
        }
      }
      let joinTime = ContinuousClock.now - start
      let memoryPerNode = (try residentMegabytes() - memoryBefore) / Double(count)
      print("\(count) nodes meet in \(joinTime), with \(memoryPerNode) MB each")

      // Let the gossip about the joins end.
      try await Task.sleep(for: .seconds(10))
      var times: [Duration] = []
      for value in 1...Int64(21) { times.append(try await timeToAll(value, among: nodes)) }
      let median = times.sorted()[times.count / 2]
      print("a write is on all after \(median.microseconds) µs in the median")
      tasks.cancelAll()
    }
  }

  private static func loopbackAddress(_ number: Int) -> String {
    let (subnet, host) = number.quotientAndRemainder(dividingBy: 250)
    return "127.1.\(subnet).\(host + 1):7946"
  }

  /// Writes a value, and returns the time until all nodes hold it.
  private static func timeToAll(_ value: Int64, among nodes: [UnumNode]) async throws -> Duration {
    // Let the previous write's rounds of pushes finish.
    try await Task.sleep(for: .milliseconds(500))
    let start = ContinuousClock.now
    let writer = nodes[Int(value) % nodes.count]
    let stamp = try await writer.set(value).stamp
    while !nodes.allSatisfy({ $0.heldStamp >= stamp }) { try await Task.sleep(for: .milliseconds(1)) }
    return .now - start
  }

  private static func residentMegabytes() throws -> Double {
    let text = try String(contentsOfFile: "/proc/self/status", encoding: .utf8)
    let words = text.split(whereSeparator: \.isWhitespace)
    guard let label = words.firstIndex(of: "VmRSS:"), let kibibytes = Double(words[label + 1]) else { return 0 }
    return kibibytes * 1024 / 1_000_000
  }

  private static func nanosecondsForARead(of node: UnumNode) -> Double {
    let reads = 10_000_000
    var sum: UInt64 = 0
    let time = ContinuousClock().measure {
      for _ in 0..<reads { sum &+= node.current?.generation ?? 0 }
    }
    // Use the sum, so that the optimizer cannot remove the reads.
    precondition(sum > 0)
    return time / reads / .nanoseconds(1)
  }

  /// Each write is timed at one of the readers, in turn.
  private static func spreadTimes(from writer: UnumNode, to readers: [UnumNode], writes: Int) async throws -> [Duration]
  {
    var times: [Duration] = []
    for value in 1...Int64(writes) {
      let reader = readers[Int(value) % readers.count]
      async let arrivalTime = arrival(of: value, at: reader)
      // Let the previous write's rounds of pushes finish.
      try await Task.sleep(for: .milliseconds(50))
      let start = ContinuousClock.now
      try await writer.set(value)
      times.append(await arrivalTime - start)
    }
    return times
  }

  private static func arrival(of value: Int64, at reader: UnumNode) async -> ContinuousClock.Instant {
    for await stamp in reader.updates where stamp.value == value { break }
    return .now
  }
}
