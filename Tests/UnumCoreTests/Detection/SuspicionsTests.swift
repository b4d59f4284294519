// How suspicions begin, gather accusers and end. `SuspicionTests` has the timing of a single one.

import Testing

@testable import UnumCore

@Suite struct SuspicionsTests {
  @Test(arguments: [0, 1, 2, 3])
  func `more confirmations end a suspicion sooner, but never before four pings`(accusers: Int) {
    var (suspicions, generator) = (Suspicions(at: Instant(microseconds: 0)), Generator(seed: 1))
    var context = Context.withPeers(8)
    let member = context.members[context.members.index(of: Peer(1).address)!]
    suspicions.begin(
      of: member, incarnation: member.incarnation, Suspicions.Accusation(accuser: Peer(2).address, isOurs: true),
      context,
      using: &generator)
    let news = (0..<accusers).map { suspicions.confirm(Peer(1).address, by: Peer(3 + $0).address, context) }
    #expect(news.map { $0 != nil } == [true, true, false].prefix(accusers).map { $0 })
    var (pings, expired) = (0, 0)
    for millisecond in 0..<2_000 where expired == 0 {
      var outbox = Outbox()
      context = Context.withPeers(8, at: .milliseconds(millisecond))
      let verdicts = suspicions.advance(pingsNeeded: 4, context, into: &outbox)
      pings += outbox.datagrams.count
      if verdicts.expired == [Peer(1).address] { expired = millisecond }
    }
    #expect(pings >= 4)
    // It falls from the maximum to the minimum with the logarithm of the confirmations, rounded up to the next ping.
    #expect(expired == [1_400, 900, 500, 500][accusers], "\(expired)")
  }

  @Test func `a suspect that answers is not declared dead, however long it is accused`() {
    var (suspicions, generator) = (Suspicions(at: Instant(microseconds: 0)), Generator(seed: 1))
    let context = Context.withPeers(3)
    let member = context.members[context.members.index(of: Peer(1).address)!]
    suspicions.begin(
      of: member, incarnation: member.incarnation, Suspicions.Accusation(isConfirmed: true), context, using: &generator)
    for millisecond in 0..<5_000 {
      var outbox = Outbox()
      let verdicts = suspicions.advance(
        pingsNeeded: 4, Context.withPeers(3, at: .milliseconds(millisecond)), into: &outbox)
      #expect(verdicts == Suspicions.Verdicts())
      if outbox.datagrams.count > 0 { suspicions.answered(Peer(1).address) }
    }
  }

  @Test func `our own failed probe of a suspect is one more accuser, and each suspicion is counted once`() {
    var stage = Stage.settled(3) {
      // Our pings of the suspect come too late to accuse.
      ($0.suspectPingInterval, $0.suspicionMaximum) = (.seconds(30), .seconds(60))
    }
    stage.answering = []
    #expect(stage.pass(atMost: .seconds(1)) { $0.node.detector.probe.attempt != nil })
    guard let target = stage.node.detector.probe.attempt?.target else { return }
    let teller = (1...3).map { Peer($0) }.first { $0.address != target }!
    let accused = (1...3).map { Peer($0) }.first { $0.address == target }!
    stage.accuse(accused, by: teller)
    #expect(stage.status.counters.suspicions == 1)
    stage.pass(.milliseconds(400))
    #expect(stage.node.detector.suspicions[target]?.accusers == [teller.address, Peer(0).address])
    #expect(stage.status.counters.suspicions == 1)
  }

  @Test func `a rumour of death shortens a suspicion as much as full confirmation does`() throws {
    var stage = Stage.settled(5)
    stage.answering.removeFirst()
    stage.accuse(Peer(1), by: Peer(2))
    let said = stage.receive(from: Peer(2), rumours: [Peer(1).record(.dead, accuser: Peer(2).address)])
    #expect(said.changes(of: Peer(1)) == [])
    #expect(stage.member(Peer(1))?.status == .suspect)
    let died = try #require(stage.timeline(.seconds(3)).first { [$0.effect].changes(of: Peer(1)) == [.dead] }).at
    #expect((500...600).contains(died), "\(died) ms")
  }

  @Test func `a rumour of death is attributed to its accuser, or to its sender if it names none`() {
    for (accuser, teller) in [(Peer(3).address, Peer(3).address), (nil, Peer(1).address)] as [(Address?, Address)] {
      var stage = Stage()
      stage.join([Peer(1), Peer(2), Peer(3)])
      let told = stage.receive(from: Peer(1), rumours: [Peer(2).record(.dead, accuser: accuser)])
      let reasons = told.reports.compactMap {
        if case .memberChanged(_, Peer(2).address, _, .suspect, let reason) = $0 { reason } else { nil }
      }
      #expect(reasons == [.told(by: teller)])
    }
  }
}
