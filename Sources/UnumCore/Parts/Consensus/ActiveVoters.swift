// Finds the voters' addresses in the member list, and sends to them. Quorums do not depend on that list.

/// The active members that have the voters' names.
struct ActiveVoters: Equatable, Sendable {
  let voters: VoterSet
  /// The addresses for each seat. Our own is among them if we vote, even while we leave.
  private(set) var addresses: [[Address]]
  /// The member list's count of changes when we last read the list.
  private var seenChangeCount: Int?
  private(set) var nextNameCheck = Instant.distantFuture
  /// Our position in the round robin of `verifyNames`: how many members have had their turn.
  private var checkedCount: UInt64 = 0
  /// The disks of the members that share a voter's name, from their last poll responses. They serve only the alarm.
  private var duplicateDisks: [Disk] = []

  private struct Disk: Equatable, Sendable {
    let address: Address
    let identity: UInt64
  }

  init(_ voters: VoterSet) {
    self.voters = voters
    addresses = voters.names.map { _ in [] }
  }

  var hasMajority: Bool { addresses.count { !$0.isEmpty } >= voters.majority }
  var duplicatedSeats: [Int] { addresses.indices.filter(isDuplicated) }
  /// The addresses that share the first duplicated name.
  var firstDuplicates: [Address] { addresses.first { $0.count > 1 } ?? [] }

  func isDuplicated(_ seat: Int) -> Bool { addresses[seat].count > 1 }

  /// Whether no active member has this seat's name.
  func isAway(_ seat: Int) -> Bool { addresses[seat].isEmpty }

  mutating func recordDisk(_ identity: UInt64, at address: Address, seat: Int) {
    guard isDuplicated(seat), addresses[seat].contains(address) else { return }
    duplicateDisks.removeAll { $0.address == address }
    duplicateDisks.append(Disk(address: address, identity: identity))
  }

  /// Those duplicates of this seat that have this disk. There are several if the disk was copied.
  func duplicates(of seat: Int, withDisk identity: UInt64) -> [Address] {
    addresses[seat].filter { duplicateDisks.contains(Disk(address: $0, identity: identity)) }
  }

  func isStale(_ context: Context) -> Bool { seenChangeCount != context.members.changeCount }

  /// Rereads the member list if it has changed, and returns whether any voter's address has changed.
  mutating func update(_ context: Context) -> Bool {
    guard isStale(context) else { return false }
    let previousAddresses = addresses
    seenChangeCount = context.members.changeCount
    addresses = voters.names.map { _ in [] }
    if let ownSeat = voters.seat(of: context.identity.name) { addresses[ownSeat] = [context.localAddress] }
    for index in 0..<context.members.count {
      let member = context.members[index]
      guard member.isActive, member.address != context.localAddress else { continue }
      guard let seat = voters.seat(of: member.name) else { continue }
      if addresses[seat].count < ActiveVoters.maximumDuplicates { addresses[seat].append(member.address) }
    }
    let duplicates = duplicatedSeats.flatMap { addresses[$0] }
    duplicateDisks.removeAll { !duplicates.contains($0.address) }
    return addresses != previousAddresses
  }

  /// Rechecks members' names when the list of voters looks wrong. If we heard of a member from others and our pings
  /// were lost, we may list it under an earlier process's name, or without a name.
  ///
  /// A false duplicate would keep a voter from getting its seat, so we verify members that share a voter's name. A
  /// wrong name could also hide a voter, so until we find a majority of the voters, we verify all members in turn.
  mutating func verifyNames(_ context: Context, into outbox: inout Outbox) {
    let hasDuplicates = addresses.contains { $0.count > 1 }
    if hasMajority, !hasDuplicates {
      nextNameCheck = .distantFuture
      return
    }
    nextNameCheck = min(nextNameCheck, context.time + ActiveVoters.nameCheckInterval)
    guard nextNameCheck <= context.time else { return }
    nextNameCheck = context.time + ActiveVoters.nameCheckInterval
    var candidates = duplicatedSeats.flatMap { addresses[$0] }
    if !hasMajority {
      let count = UInt64(min(ActiveVoters.membersPerCheck, context.members.activeCount))
      let turns = checkedCount..<checkedCount + count
      candidates += turns.compactMap { context.members.activeMember(atOffset: $0, after: context.localAddress) }
      checkedCount += count
    }
    for address in candidates where address != context.localAddress {
      guard let member = context.members[address], member.isReached else { continue }
      outbox.tell(.verificationNeeded(address, by: nil))
    }
  }

  /// Sends a message to a member. An address that has never responded gets a ping instead, and the message is resent
  /// later. Otherwise a malicious member could give a third party a voter's name, and flood it with our messages.
  func send(_ message: ConsensusMessage, to address: Address, _ context: Context, into outbox: inout Outbox) {
    guard let member = context.members[address] else { return }
    if member.isReached {
      return outbox.send(Outgoing(body: .consensus(message), destination: address))
    }
    // Ping only a presumed member that is alive. The failure detector already pings suspects.
    guard member.isPresumed, member.state == .alive else { return }
    guard outbox.allowPing(to: address, context) else { return }
    outbox.ask(.ping(target: address), address, for: .suspicion)
  }

  /// How often to recheck voters' names: two checks fit in before a duplicate raises an alarm. A shorter interval would
  /// add traffic, because all nodes keep checking a real duplicate.
  private static let nameCheckInterval: Duration = .seconds(2)
  /// How many members are rechecked at a time. That covers most clusters in one or two turns, and costs 2 kB/s.
  private static let membersPerCheck = 8
  /// The most addresses for one seat: a voter, its predecessor that is not yet known to be dead, and two misnamed
  /// nodes. If a whole fleet has been given one name, a round must not go to all of it.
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
