// What goes into a datagram, and how large it becomes.

import Testing

@testable import UnumCore

struct MessageBuilderTests {
  private static let receiver = Peer(1)
  private static let accusation = receiver.record(.suspect, accuser: Peer(2).address)
  private static let own = Peer(0).record()

  private static func envelope(_ body: Message.Body) -> Message { Peer(0).message(body) }

  private static func builder(_ body: Message.Body, _ change: (inout Outgoing) -> Void = { _ in }) -> MessageBuilder? {
    var datagram = Outgoing(body: body, destination: receiver.address)
    change(&datagram)
    var builder = MessageBuilder(datagram, from: envelope(body), gossipSizeLimit: 900)
    builder?.addRecords(of: datagram, accusation: accusation, own: own)
    return builder
  }

  private static func size(_ builder: MessageBuilder) -> Int { Wire.encode(builder.message, cluster: 1).count }

  @Test func `the accusation comes first and only once, then our introduction, then the other records`() throws {
    var builder = try #require(
      Self.builder(.join) { ($0.introducesUs, $0.priorityRecords) = (true, [Peer(3).record(), Self.accusation]) })
    builder.addRumours([Peer(4).record()])
    #expect(builder.message.rumours == [Self.accusation, Self.own, Peer(3).record(), Peer(4).record()])
    #expect(builder.room == 0)
  }

  @Test func `news may be as large as paths carry, and other datagrams stay within what every path carries`() throws {
    for (body, limit) in [(Message.Body.gossip, 900), (.directMail, 900), (.ack, Wire.safePlainSize)] {
      let builder = try #require(Self.builder(body))
      #expect(Self.size(builder) + builder.room == limit)
    }
  }

  @Test func `no limit allows more than an encrypted datagram can hold`() throws {
    let builder = try #require(Self.builder(.ack) { $0.limit = 9000 })
    #expect(Self.size(builder) + builder.room == Wire.maximumPlainSize)
  }

  @Test func `a record that is one byte too large is left out, and a smaller one after it still goes in`() throws {
    let small = Peer(3).record()
    let exact = Wire.size(of: Self.envelope(.ack)) + Wire.size(of: Self.accusation)
    #expect(
      Self.builder(.ack) { ($0.limit, $0.priorityRecords) = (exact, [small]) }?.message.rumours == [Self.accusation])
    #expect(Self.builder(.ack) { ($0.limit, $0.priorityRecords) = (exact - 1, [small]) }?.message.rumours == [small])
  }

  @Test func `there is no datagram if its limit is below the envelope`() {
    let size = Wire.size(of: Self.envelope(.ack))
    #expect(Self.builder(.ack) { $0.limit = size }?.room == 0)
    #expect(Self.builder(.ack) { $0.limit = size - 1 } == nil)
  }

  @Test func `a request is padded to the size of its response`() throws {
    let ping = Message.Body.ping(target: Self.receiver.address)
    let pull = Message.Body.pull(after: nil, buckets: .init(repeating: 1, count: 16))
    #expect(Self.size(try #require(Self.builder(pull) { $0.limit = 700 })) == 700)
    #expect(Self.size(try #require(Self.builder(.join) { $0.introducesUs = true })) == Wire.introductionSize)
    let asking = try #require(Self.builder(ping) { $0.expectedRecordSize = 96 })
    #expect(Self.size(asking) == Wire.emptyMessageSize(from: Self.receiver.address) + 96)
  }

  @Test func `a notice carries no records, and neither does a ping that asks for none`() {
    #expect(Self.builder(.notice(.taken))?.message.rumours == [])
    let builder = Self.builder(.ping(target: Self.receiver.address)) { $0.expectedRecordSize = 0 }
    #expect(builder?.message.rumours == [])
  }
}
