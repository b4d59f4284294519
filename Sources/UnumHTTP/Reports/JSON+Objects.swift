// The JSON bodies that only the HTTP interface uses. Tools rely on their keys: we may add keys, but never rename one.

import Unum
import UnumCore
import UnumText

extension JSON {
  /// Writes `null` for what is unknown, where `Codable` would leave out the key.
  @propertyWrapper struct OrNull<Value: Encodable>: Encodable {
    var wrappedValue: Value?
    func encode(to encoder: any Encoder) throws { try wrappedValue.encode(to: encoder) }
  }

  struct Members: Encodable {
    let cluster: String
    let size: Int?
    let httpsPort: UInt16?
    let members: [Member]
    let stamp: WithTimeLeft<Stamp>?
    let convergence: [String: Int]
    let sets: UInt64
    let overwrittenWrites: UInt64
    let unknownWrites: UInt64
    let localHealth: Int
    let consensus: Consensus?
    let warning: String?
    let count: ValueCount?
    let alarms: [Alarm]

    init(_ overview: NodeOverview, httpsPort: UInt16? = nil) {
      let status = overview.status
      self.httpsPort = httpsPort
      cluster = overview.cluster
      size = overview.size
      warning = overview.warning
      count = overview.count
      alarms = overview.alarms
      members = status.members
      consensus = status.consensus.map(Consensus.init)
      stamp = overview.stamp.map { WithTimeLeft($0, status.timeLeft) }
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

  /// The fields of a status, with `summary` beside them.
  struct Status: Encodable {
    private enum CodingKeys: CodingKey { case summary }

    let status: ClusterStatus

    func encode(to encoder: any Encoder) throws {
      try status.encode(to: encoder)
      var fields = encoder.container(keyedBy: CodingKeys.self)
      try fields.encode(StatusText.summary(status.count), forKey: .summary)
    }
  }

  struct Consensus: Encodable {
    let voters: [VoterStatus]
    let duplicated: [String]
    @OrNull var proposer: String?
    @OrNull var problem: String?
    let ballot: UInt64
    let round: UInt64
    let summary: String

    init(_ status: ConsensusStatus) {
      voters = status.voters
      duplicated = status.duplicated
      ballot = status.ballot
      round = status.round
      summary = status.summary
      proposer = status.proposer
      problem = status.problem?.code.rawValue
    }
  }

  struct Ready: Encodable {
    let ready = true
    let reason: String
  }

  /// The summary that follows the lines of a trace.
  struct TraceEnd: Encodable {
    let events: Int
    let tookMs: Double
    let exact: Bool
  }
}

extension Duration {
  /// Seconds with three decimals, rounded up, such as `29.950`.
  var inDecimalSeconds: String { Duration.microseconds(wholeMilliseconds).inMilliseconds }

  /// Milliseconds with three decimals, such as `1.204`, so that columns line up.
  var inMilliseconds: String { "\(microseconds / 1000).\(String(1000 + microseconds % 1000).dropFirst())" }
}
