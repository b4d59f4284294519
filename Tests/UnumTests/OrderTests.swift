// The order of writes without voters, as a running node reports it: in results, the log, the history and the metrics.
// The core's tests have the rules, and `Tests/System` has nodes with wrong clocks.

import TestHelpers
import Testing

@testable import Unum
@testable import UnumCore

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct OrderTests {
  /// A stamp with the value 0 whose generation is a day ahead of the clock, as a host with a wrong clock writes it.
  private func stampFromTomorrow() -> Stamp {
    Stamp(generation: Now.timeOfDay + UInt64(Duration.seconds(86_400).microseconds), value: 0)
  }

  /// Plays a member that joins a node, and brings a stamp that was written this long ago.
  private func bring(_ stamp: Stamp, age: Duration, to receiver: TestNode) async throws {
    let (socket, received) = try await Loopback.openTransport()
    let cluster = Hash.of("unum")
    let record = Record(address: socket.localAddress, incarnation: 1, state: .alive, name: "n2", httpPort: 0)
    var message = Message(
      sender: Message.Sender(address: record.address, incarnation: 1, wantsIntroduction: true), stamp: stamp,
      digest: 0, nonce: 1, body: .join, rumours: [record])
    message.age = StampAge(duration: age, isKnown: true)
    message.sender.cookie = 1
    message.paddedSize = Wire.introductionSize
    let agent = try #require(receiver.node.agent)

    agent.handle(.received(Wire.encode(message, cluster: cluster), from: record.address))
    message.body = .ack
    message.nonce = try await waitFor("the node pings the newcomer") {
      let messages = try received.all.map { try Wire.decode($0.bytes, cluster: cluster) }
      return messages.last { $0.body.kind == .ping }?.nonce
    }
    agent.handle(.received(Wire.encode(message, cluster: cluster), from: record.address))
    await socket.close()
    try #require(receiver.node.current == stamp)
  }

  /// Writes 1, and waits for a second copy, which a single node never gets.
  private func beginWaitingWrite(on one: TestNode) async throws -> Task<WriteResult, any Error> {
    let waiting = Task { try await one.node.set(1, waitFor: .count(2), timeout: .longerThanAnyTest) }
    try await eventually("the write is in the history") { one.node.history.contains(where: \.isWrite) }
    return waiting
  }

  // MARK: Generations

  @Test func `a write's generation is its time`() async throws {
    let one = try await TestNode.start()

    let before = Now.timeOfDay
    let generation = try await one.node.set(1).stamp.generation

    #expect((before...Now.timeOfDay).contains(generation))
    try await one.stop()
  }

  @Test func `the later write wins when two nodes meet, however many writes the other node has made`() async throws {
    // Without a name, two nodes that were written apart would be two clusters.
    let busy = try await TestNode.start("busy") { $0.cluster = "shop" }
    let quiet = try await TestNode.start("quiet") { $0.cluster = "shop" }
    for value: Int64 in [1, 0] { try await busy.node.set(value) }
    let later = try await quiet.node.set(1).stamp

    let bridge = try await TestNode.start("bridge") {
      $0.cluster = "shop"
      $0.seeds = ["\(busy.address)", "\(quiet.address)"]
    }

    let all = [busy, quiet, bridge]
    try await eventually("all hold the later write") { all.allSatisfy { $0.node.current == later } }
    for one in all { try await one.stop() }
  }

  @Test func `a generation that is ahead of the clock raises an alarm, and a write still wins`() async throws {
    let one = try await TestNode.start()
    let ahead = stampFromTomorrow()

    try await one.node.notify(ahead)
    let written = try await one.node.set(1).stamp

    #expect(written > ahead)
    try await eventually("the node has an alarm") { one.node.alarms.map(\.kind) == [.clockWrong] }
    #expect(one.node.alarms.first?.detail == "the next generation is more than a second ahead of the clock of n1")
    try await one.stop()
  }

  @Test func `a notify that counts its generations loses to a write, and the log advises to write`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    let written = try await one.node.set(1).stamp

    for generation: UInt64 in [7, 8] { try await one.node.notify(Stamp(generation: generation, value: 0)) }

    #expect(one.node.current == written)
    #expect(log.all.count { $0.hasPrefix("notice Ignored the notify of 0") } == 1)
    try await one.stop()
  }

  // MARK: Losses

  @Test func `an earlier write ends the wait for copies, and the node reports the loss`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    let waiting = try await beginWaitingWrite(on: one)
    let earlier = stampFromTomorrow()

    try await bring(earlier, age: .seconds(86_400), to: one)

    let error = await #expect(throws: StoreError.self) { try await waiting.value }
    #expect(error?.code == .overwritten)
    try await eventually("the log has the loss") { log.contains("warning Overwritten write: 1 of generation") }
    let writes = one.node.history.filter(\.isWrite)
    #expect(writes.map(\.outcome) == [.overwritten])
    #expect(writes.map(\.overwrittenBy) == [earlier])
    #expect(one.node.metricValues("unum_overwritten_writes_total") == [1])
    try await one.stop()
  }

  @Test func `a greater stamp of unknown age makes a write unknown, and its wait too`() async throws {
    let log = Log()
    let one = try await TestNode.start(log: log)
    let waiting = try await beginWaitingWrite(on: one)

    try await one.node.notify(stampFromTomorrow())

    try await eventually("the log has the doubt") { log.contains("warning Unknown write: 1 of generation") }
    #expect(one.node.history.filter(\.isWrite).map(\.outcome) == [.unknown])
    #expect(one.node.metricValues("unum_unknown_writes_total") == [1])
    waiting.cancel()
    let error = await #expect(throws: StoreError.self) { try await waiting.value }
    #expect(error?.code == .unknown)
    #expect(error?.description.contains("a write of unknown age has replaced it") == true)
    try await one.stop()
  }
}
