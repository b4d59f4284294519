// What goes into a datagram, and how large it becomes.
//
// The *envelope* is a message without its records. `room` is how many more bytes of records fit. A suspect receiver is
// sent the *accusation* against it, so that it can refute it.

import Testing

@testable import UnumCore

struct MessageBuilderTests {
  private static let receiver = Peer(1)
  private static let accusation = receiver.record(.suspect, accuser: Peer(2).address)
  private static let own = Peer(0).record()
  private static let gossipSizeLimit = 900

  private static func envelope(_ body: Message.Body) -> Message { Peer(0).message(body) }

  /// A builder with the records for a suspect receiver. Nil if no datagram fits the limit.
  private static func builder(_ body: Message.Body, _ change: (inout Outgoing) -> Void = { _ in }) -> MessageBuilder? {
    var datagram = Outgoing(body: body, destination: receiver.address)
    change(&datagram)
    var builder = MessageBuilder(datagram, from: envelope(body), gossipSizeLimit: gossipSizeLimit)
    builder?.addRecords(of: datagram, accusation: accusation, own: own)
    return builder
  }

  private static func size(_ builder: MessageBuilder) -> Int { Wire.encode(builder.message, cluster: 1).count }

  @Test func `the accusation comes first and only once, then our introduction, then the other records`() throws {
    let join = Self.builder(.join) {
      $0.introducesUs = true
      $0.priorityRecords = [Peer(3).record(), Self.accusation]
    }
    var builder = try #require(join)
    builder.addRumours([Peer(4).record()])

    #expect(builder.message.rumours == [Self.accusation, Self.own, Peer(3).record(), Peer(4).record()])
    #expect(builder.room == 0, "nothing may follow the rumours")
  }

  @Test(arguments: [
    (body: Message.Body.gossip, limit: gossipSizeLimit),
    (body: .directMail, limit: gossipSizeLimit),
    (body: .ack, limit: Wire.safePlainSize),
  ])
  func `only gossip and direct mail may exceed the size that is safe on every path`(body: Message.Body, limit: Int)
    throws
  {
    let builder = try #require(Self.builder(body))
    #expect(Self.size(builder) + builder.room == limit)
  }

  @Test func `no limit allows more than an encrypted datagram can hold`() throws {
    let builder = try #require(Self.builder(.ack) { $0.limit = 9000 })
    #expect(Self.size(builder) + builder.room == Wire.maximumPlainSize)
  }

  @Test func `a record that is one byte too large is left out, and a smaller one after it still goes in`() throws {
    let small = Peer(3).record()
    let exactFit = Wire.size(of: Self.envelope(.ack)) + Wire.size(of: Self.accusation)
    func rumours(limit: Int) -> [Record]? {
      let builder = Self.builder(.ack) {
        $0.limit = limit
        $0.priorityRecords = [small]
      }
      return builder?.message.rumours
    }

    #expect(rumours(limit: exactFit) == [Self.accusation])
    #expect(rumours(limit: exactFit - 1) == [small])
  }

  @Test func `there is no datagram if its limit is below the envelope`() {
    let size = Wire.size(of: Self.envelope(.ack))
    let exactFit = Self.builder(.ack) { $0.limit = size }
    let tooSmall = Self.builder(.ack) { $0.limit = size - 1 }

    #expect(exactFit?.room == 0)
    #expect(tooSmall == nil)
  }

  @Test func `a request is padded to the size of its response`() throws {
    let buckets = [UInt64](repeating: 1, count: 16)
    let pull = try #require(Self.builder(.pull(after: nil, buckets: buckets)) { $0.limit = 700 })
    let join = try #require(Self.builder(.join) { $0.introducesUs = true })
    let ping = try #require(Self.builder(.ping(target: Self.receiver.address)) { $0.expectedRecordSize = 96 })

    #expect(Self.size(pull) == 700)
    #expect(Self.size(join) == Wire.introductionSize)
    #expect(Self.size(ping) == Wire.emptyMessageSize(from: Self.receiver.address) + 96)
  }

  @Test func `a notice carries no records, and neither does a ping that expects none in response`() {
    #expect(Self.builder(.notice(.taken))?.message.rumours == [])

    let builder = Self.builder(.ping(target: Self.receiver.address)) { $0.expectedRecordSize = 0 }
    #expect(builder?.message.rumours == [])
  }
}
