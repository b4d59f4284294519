// Times what only an application with a node inside can see: a read, and the way from a write to another node's reader.

import Logging
import NIOPosix
import Unum

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

enum Embedded {
  /// Runs five nodes on one loop, and prints both times.
  static func measure(writes: Int) async throws {
    let (loop, quiet) = (
      MultiThreadedEventLoopGroup(numberOfThreads: 1), Logger(label: "") { _ in SwiftLogNoOpLogHandler() }
    )
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      var nodes: [UnumNode] = []
      for _ in 0..<5 {
        let seeds = nodes.compactMap { $0.address?.description }
        let node = UnumNode(
          configuration: .init(seeds: seeds, bind: "127.0.0.1:0"), eventLoopGroup: loop, logger: quiet)
        tasks.addTask { try await node.run() }
        try await node.waitUntilReady()
        nodes.append(node)
      }
      for await _ in nodes[0].memberEvents where nodes[0].members.count == 5 { break }
      try await nodes[0].set(0)
      print("node.current: \(nanosecondsForARead(of: nodes[0])) ns")
      let times = try await spreadTimes(from: nodes[0], to: Array(nodes[1...]), writes: writes).sorted()
      print(
        "set to updates: median \(times[writes / 2].microseconds) µs, 99 % \(times[writes * 99 / 100].microseconds) µs")
      tasks.cancelAll()
    }
  }

  /// Starts this many nodes at once on a loop for each core, and prints how they meet and how a write spreads.
  static func measure(crowd count: Int) async throws {
    let (loops, quiet) = (MultiThreadedEventLoopGroup.singleton, Logger(label: "") { _ in SwiftLogNoOpLogHandler() })
    let (start, memory) = (ContinuousClock.now, try residentMegabytes())
    let nodes = (0..<count).map { number in
      let configuration = UnumNode.Configuration(
        seeds: ["127.1.0.1:7946"], bind: "127.1.\(number / 250).\(number % 250 + 1):7946")
      return UnumNode(configuration: configuration, eventLoopGroup: loops, logger: quiet)
    }
    try await withThrowingTaskGroup(of: Void.self) { tasks in
      for node in nodes { tasks.addTask { try await node.run() } }
      for node in nodes {
        while node.members.count(where: { $0.status == .alive }) < count {
          try await Task.sleep(for: .milliseconds(50))
        }
      }
      print(
        "\(count) nodes meet in \(ContinuousClock.now - start), with \((try residentMegabytes() - memory) / Double(count)) MB each"
      )
      try await Task.sleep(for: .seconds(10))
      var times: [Duration] = []
      for value in 1...Int64(21) { times.append(try await timeToAll(value, among: nodes)) }
      print("a write is on all after \(times.sorted()[10].microseconds) µs in the median")
      tasks.cancelAll()
    }
  }

  private static func timeToAll(_ value: Int64, among nodes: [UnumNode]) async throws -> Duration {
    try await Task.sleep(for: .milliseconds(500))
    let start = ContinuousClock.now
    let stamp = try await nodes[Int(value) % nodes.count].set(value).stamp
    while !nodes.allSatisfy({ $0.heldStamp >= stamp }) { try await Task.sleep(for: .milliseconds(1)) }
    return .now - start
  }

  private static func residentMegabytes() throws -> Double {
    let text = try String(contentsOfFile: "/proc/self/status", encoding: .utf8)
    let kibibytes = text.split(whereSeparator: \.isWhitespace).drop { $0 != "VmRSS:" }.dropFirst().first
    return (kibibytes.flatMap { Double($0) } ?? 0) * 1024 / 1_000_000
  }

  private static func nanosecondsForARead(of node: UnumNode) -> Double {
    let reads = 10_000_000
    var sum: UInt64 = 0
    let time = ContinuousClock().measure { for _ in 0..<reads { sum &+= node.current?.generation ?? 0 } }
    precondition(sum > 0)
    return time / reads / .nanoseconds(1)
  }

  /// Each write is timed at one of the readers, in turn.
  private static func spreadTimes(from writer: UnumNode, to readers: [UnumNode], writes: Int) async throws -> [Duration]
  {
    var times: [Duration] = []
    for value in 1...Int64(writes) {
      async let seen = arrival(of: value, at: readers[Int(value) % readers.count])
      // The last write's later rounds are over by then.
      try await Task.sleep(for: .milliseconds(50))
      let start = ContinuousClock.now
      try await writer.set(value)
      times.append(await seen - start)
    }
    return times
  }

  private static func arrival(of value: Int64, at reader: UnumNode) async -> ContinuousClock.Instant {
    for await stamp in reader.updates where stamp.value == value { break }
    return .now
  }
}
