// Finds the voters' addresses in the member list, and sends to them. Quorums do not depend on that list.

/// The active members that have the voters' names.
struct ActiveVoters: Equatable, Sendable {
  let voters: VoterSet
  /// The addresses for each seat. Our own is among them if we vote, even while we leave.
  private(set) var addresses: [[Address]]
  private var changes: Int?
  /// When to recheck names, and how many members have had their turn.
  private(set) var askAt = Instant.distantFuture
  private var asked: UInt64 = 0

  init(_ voters: VoterSet) {
    self.voters = voters
    addresses = voters.names.map { _ in [] }
  }

  var hasMajority: Bool { addresses.count { !$0.isEmpty } >= voters.majority }
  var duplicated: [Int] { addresses.indices.filter(isDuplicated) }
  /// The addresses that share the first duplicated name.
  var firstDuplicates: [Address] { addresses.first { $0.count > 1 } ?? [] }

  func isDuplicated(_ seat: Int) -> Bool { addresses[seat].count > 1 }

  func isStale(_ context: Context) -> Bool { changes != context.members.changes }

  /// Rereads the member list if it has changed, and returns whether a voter's address has.
  mutating func update(_ context: Context) -> Bool {
    guard isStale(context) else { return false }
    let before = addresses
    changes = context.members.changes
    addresses = voters.names.map { _ in [] }
    if let own = voters.seat(of: context.identity.name) { addresses[own] = [context.ourselves] }
    for index in 0..<context.members.count {
      let member = context.members[index]
      guard member.isActive, member.address != context.ourselves, let seat = voters.seat(of: member.name),
        addresses[seat].count < ActiveVoters.maximumDuplicates
      else { continue }
      addresses[seat].append(member.address)
    }
    return addresses != before
  }

  /// Verifies the names of members that share a voter's name, and of all members in turn while no majority is listed.
  /// If we heard of a member from others and our pings were lost, we may list it under an earlier process's name, or
  /// under none. Without this check, a voter might never get its seat, or we might never find that voter.
  mutating func verifyNames(_ context: Context, into outbox: inout Outbox) {
    guard !hasMajority || addresses.contains(where: { $0.count > 1 }) else { return askAt = .distantFuture }
    askAt = min(askAt, context.time + ActiveVoters.askInterval)
    guard askAt <= context.time else { return }
    askAt = context.time + ActiveVoters.askInterval
    let turns = hasMajority ? 0 : UInt64(min(ActiveVoters.askedAtOnce, context.members.activeCount))
    let others = (asked..<asked + turns).compactMap { context.members.active($0, after: context.ourselves) }
    asked += turns
    for address in duplicated.flatMap({ addresses[$0] }) + others where address != context.ourselves {
      guard let index = context.members.index(of: address), context.members[index].isReached else { continue }
      outbox.tell(.doubt(address, by: nil))
    }
  }

  /// Sends a message to a member. An address that has never answered gets a ping instead, and the message is resent
  /// later. Otherwise a liar could give a third party a voter's name, and have every round sent there.
  func send(_ message: ConsensusMessage, to address: Address, _ context: Context, into outbox: inout Outbox) {
    guard let index = context.members.index(of: address) else { return }
    if context.members[index].isReached {
      return outbox.send(Outgoing(body: .consensus(message), destination: address))
    }
    // Suspects are pinged anyway.
    let member = context.members[index]
    guard member.isPresumed, member.state == .alive, outbox.allowPing(to: address, context) else { return }
    outbox.ask(.ping(target: address), address, for: .suspicion)
  }

  /// How often to recheck voters' names: twice before duplicates raise an alarm. It is no shorter, because all
  /// nodes keep asking about a real duplicate.
  private static let askInterval: Duration = .seconds(2)
  /// How many members are rechecked at a time. That covers most clusters in one or two turns, and costs 2 kB/s.
  private static let askedAtOnce = 8
  /// The most addresses for one seat: a voter, its predecessor that is not yet known to be dead, and two mistakes. If a
  /// whole fleet has been given one name, a round must not go to all of it.
  private static let maximumDuplicates = 4
}

/// The messages and verdicts that the roles of consensus produce. Roles never call each other, even within one voter.
struct ConsensusOutput {
  enum Recipient {
    case seat(Int)
    case allSeats
    case node(Address)
  }

  var messages: [(message: ConsensusMessage, to: Recipient)] = []
  var verdicts: [(group: OperationGroup, verdict: BatchVerdict)] = []

  var isEmpty: Bool { messages.isEmpty && verdicts.isEmpty }

  mutating func send(_ message: ConsensusMessage, to seat: Int) { messages.append((message, .seat(seat))) }
  mutating func send(_ message: ConsensusMessage, toNode node: Address) { messages.append((message, .node(node))) }
  mutating func broadcast(_ message: ConsensusMessage) { messages.append((message, .allSeats)) }
  mutating func decide(_ group: OperationGroup, _ verdict: BatchVerdict) { verdicts.append((group, verdict)) }
}
