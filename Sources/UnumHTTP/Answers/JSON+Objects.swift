// The objects that only the HTTP interface has. Tools rely on their names: we may add some, but
// never change one.

import Unum

extension JSON {
  /// Writes `null` for what is unknown, where `Codable` would leave out the key.
  @propertyWrapper struct OrNull<Value: Encodable>: Encodable {
    var wrappedValue: Value?
    func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
  }

  /// A member, in `/members` and in events.
  struct MemberObject: Encodable {
    let name: String
    let address: String
    @OrNull var httpPort: UInt16?
    let status: String
    let incarnation: UInt64
    @OrNull var generation: UInt64?
    @OrNull var value: Int64?
    @OrNull var text: String?
    @OrNull var lastHeardMs: Double?
    @OrNull var rttMs: Double?
    @OrNull var convergence: String?
    let `self`: Bool
    let key: String?
    let role: String?

    init(_ member: Member, role: String? = nil) {
      self.role = role
      name = member.name
      address = member.address.description
      status = member.status.rawValue
      incarnation = member.incarnation
      self.`self` = member.isSelf
      key = member.sealKey?.description
      httpPort = member.reachedPort
      generation = member.stamp?.generation
      value = member.stamp?.value
      text = member.stamp.map { String($0.value) }
      lastHeardMs = member.lastHeard?.milliseconds
      rttMs = member.roundTrip?.milliseconds
      convergence = member.convergence?.rawValue
    }
  }

  /// The answer to `/members`.
  struct Members: Encodable {
    let members: [MemberObject]
    let stamp: Stamp
    let convergence: [String: Int]
    let sets: UInt64
    let overwrittenWrites: UInt64
    let unknownWrites: UInt64
    let localHealth: Int
    let agreement: Agreement?
    let warning: String?

    init(_ status: StatusSnapshot, warning: String? = nil) {
      self.warning = warning
      members = status.members.map { MemberObject($0, role: status.agreement?.role(of: $0)) }
      agreement = status.agreement.map(Agreement.init)
      stamp = status.stamp
      convergence = [
        "current": status.convergence.current, "behind": status.convergence.behind,
        "unheard": status.convergence.unheard,
      ]
      sets = status.sets
      overwrittenWrites = status.overwrittenWrites
      unknownWrites = status.unknownWrites
      localHealth = status.localHealth
    }
  }

  /// The voters, in `/members`.
  struct Agreement: Encodable {
    struct Voter: Encodable {
      let name: String
      let state: String
    }

    let voters: [Voter]
    let duplicated: [String]
    @OrNull var proposer: String?
    @OrNull var problem: String?
    let term: UInt64
    let round: UInt64
    let summary: String

    init(_ status: AgreementStatus) {
      voters = status.voters.map { Voter(name: $0.name, state: $0.state.word) }
      duplicated = status.duplicated
      term = status.term
      round = status.round
      summary = status.summary
      proposer = status.proposer
      problem = status.problem?.word
    }
  }

  /// The answer to `/readyz`, if it is yes.
  struct Ready: Encodable {
    let ready = true
    let reason: String
  }

  /// What follows the lines of a trace.
  struct TraceEnd: Encodable {
    let events: Int
    let tookMs: Double
    let exact: Bool
  }
}

extension Duration {
  /// Milliseconds with three decimals, such as `1.204`, so that columns line up.
  var inMilliseconds: String { "\(microseconds / 1000).\(String(1000 + microseconds % 1000).dropFirst())" }
}
