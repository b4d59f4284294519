// Timed writes and single bits as the client sends them, and timers in what it reads.
//
// A timed stamp is written `generation.value.milliseconds.then`.

import TestHelpers
import Testing
import UnumClient

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct TimedWriteTests {
  private static let stamp = Stamp(generation: 7, value: 1, timer: Stamp.Timer(duration: .seconds(60), then: -2))
  private static let json = #"{"generation":7,"left_ms":1500,"timer":{"for_ms":60000,"then":-2},"value":1}"#

  @Test func `timers and bits are in the target, and a duration is rounded up`() async throws {
    let node = try await FakeNode(.value(5))

    try await client(node.address).set(1, for: .seconds(1800))
    try await client(node.address).set(1, for: .microseconds(1_000_001), then: -2)
    try await client(node.address).setBit(3, to: true)
    try await client(node.address).setBit(63, to: false)

    let targets = ["/set/1?for=1800000ms", "/set/1?for=1001ms&then=-2", "/set/bit-3/on", "/set/bit-63/off"]
    #expect(node.targets == targets)
  }

  /// A timer lasts at least a second, and the highest bit is 63.
  @Test(arguments: [Write.Change.setTimed(1, for: .milliseconds(999), then: nil), .setBit(64, to: true)])
  func `a write that is out of range reaches no node`(change: Write.Change) async throws {
    let node = try await FakeNode(.value(5))

    let error = await #expect(throws: StoreError.self) { try await client(node.address).write(Write(change)) }

    #expect(error?.code == .invalid)
    #expect(node.requests.isEmpty)
  }

  @Test func `a read returns the time left, and later requests send the stamp with its timer`() async throws {
    let node = try await FakeNode(.node(200, Self.json))
    let client = try client(node.address)
    var reading = Reading(stamp: Self.stamp, timeLeft: .milliseconds(1500))
    reading.state = .ready

    #expect(try await client.readWithTimeLeft() == reading)
    #expect(try await client.readLinearizableWithTimeLeft() == reading)

    try await client.set(0, ifCurrent: Self.stamp)
    let request = try #require(node.requests.last)
    #expect(request.contains("seen=7.1.60000.-2 "))
    #expect(request.contains("If-Match: \"7.1.60000.-2\"\r\n"))
  }

  @Test func `timed writes and bits keep their condition and their wait`() async throws {
    let node = try await FakeNode(.problem(409, "timer_running", fields: "ETag: \"7.1.60000.-2\"\r\n"))
    let client = try client(node.address)
    let condition = Stamp(generation: 6, value: 0)

    // The node refuses both writes. Only the requests matter here.
    _ = try? await client.set(1, for: .seconds(5), ifCurrent: condition, waitFor: .majority, timeout: .seconds(7))
    _ = try? await client.setBit(3, to: true, ifCurrent: condition, waitFor: .majority, timeout: .seconds(7))

    for part in ["If-Match: \"6.0\"\r\n", "wait=majority", "timeout=7000ms"] {
      #expect(node.requests.count { $0.contains(part) } == 2, "\(part)")
    }
  }

  @Test func `a running timer is a final refusal, with its stamp`() async throws {
    let first = try await FakeNode(.problem(409, "timer_running", fields: "ETag: \"7.1.60000.-2\"\r\n"))
    let second = try await FakeNode(.value(5))
    let client = try client(first.address, second.address)

    let error = await #expect(throws: StoreError.self) { try await client.setBit(3, to: true) }

    #expect(error?.code == .timerRunning)
    #expect(error?.current == Self.stamp)
    #expect(second.writeCount == 0)
  }
}
