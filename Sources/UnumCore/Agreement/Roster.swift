// Where the voters are, and the mail for them. The member list gives addresses, and a reason to fail early; it has no say
// in what is decided.

/// The active members that bear the voters' names.
struct Roster: Equatable, Sendable {
  let voters: Electorate
  /// For each seat. Our own address is among them if we vote, also while we leave.
  private(set) var addresses: [[Address]]
  private var changes: Int?

  init(_ voters: Electorate) { (self.voters, addresses) = (voters, voters.names.map { _ in [] }) }

  var hasMajority: Bool { addresses.count { !$0.isEmpty } >= voters.majority }
  var missing: [String] { addresses.indices.filter { addresses[$0].isEmpty }.map { voters.names[$0] } }
  var duplicated: [Int] { addresses.indices.filter(isDuplicated) }

  func isDuplicated(_ seat: Int) -> Bool { addresses[seat].count > 1 }

  func isStale(_ context: Context) -> Bool { changes != context.members.changes }

  mutating func update(_ context: Context) {
    guard isStale(context) else { return }
    (changes, addresses) = (context.members.changes, voters.names.map { _ in [] })
    if let own = voters.seat(of: context.identity.name) { addresses[own] = [context.ourselves] }
    for index in 0..<context.members.count {
      let member = context.members[index]
      guard member.isActive, member.address != context.ourselves, let seat = voters.seat(of: member.name),
        addresses[seat].count < Roster.mostNamesakes
      else { continue }
      addresses[seat].append(member.address)
    }
  }

  /// A voter, its predecessor that is not yet known to be dead, and two mistakes. If a whole fleet has been given one
  /// name, a round must not go to all of it.
  private static let mostNamesakes = 4
}

/// What the pieces of the agreement want sent and answered. They never call each other, even within one voter.
struct Mail {
  enum Recipient {
    case seat(Int)
    case allSeats
    case node(Address)
  }

  var letters: [(message: AgreementMessage, to: Recipient)] = []
  var verdicts: [(order: Order, verdict: Verdict)] = []

  var isEmpty: Bool { letters.isEmpty && verdicts.isEmpty }

  mutating func send(_ message: AgreementMessage, to seat: Int) { letters.append((message, .seat(seat))) }
  mutating func send(_ message: AgreementMessage, toNode node: Address) { letters.append((message, .node(node))) }
  mutating func broadcast(_ message: AgreementMessage) { letters.append((message, .allSeats)) }
  mutating func decide(_ order: Order, _ verdict: Verdict) { verdicts.append((order, verdict)) }
}
