// The anti-amplification limit: divides the bytes of an unverified peer's datagram among the datagrams that it causes.
//
// Anybody can forge a source, so a node that sent more than it received would amplify an attack on a third party (RFC
// 9000, section 8, has the same rule). Such a datagram can cause an answer, pings that verify the address that it
// claims, and a notice if that address is wrong. We reserve the first ping and the notice, give the answer the rest,
// and spend what the answer leaves on more pings.

struct AmplificationLimit: Equatable {
  /// The size limit of the answer. It may be too small for any answer.
  let answer: Int
  /// The nonce that a notice repeats; nil unless the datagram is a `join` that is long enough to pay for one.
  let join: UInt64?
  /// The size of the record that a verifying ping asks for; nil if the datagram is too short to introduce its sender.
  let expectedRecord: Int?
  /// The bytes for the answer and the pings together.
  private let spendable: Int
  /// The size of a ping without records to a listed member; nil if the claimed address is not listed.
  private let barePing: Int?

  /// Divides a datagram of `size` bytes. `isListed` tells whether the address that it claims is in the member list.
  init(_ message: Message, size: Int, isListed: Bool, ourselves: Address) {
    let address = message.sender.address
    let isIntroduction = size >= Wire.introductionSize
    let record = message.rumours.first { $0.address == address }.map { Wire.size(of: $0) } ?? Wire.largestRecord
    join = isIntroduction && message.body == .join ? message.nonce : nil
    expectedRecord = isIntroduction ? record : nil
    barePing = isListed ? Wire.pingSize(of: address, from: ourselves) : nil
    spendable = size - (join == nil ? 0 : Wire.noticeSize(from: ourselves))
    if isIntroduction {
      answer = spendable - Wire.answerSize(from: address) - record
    } else {
      // A member that has restarted and is verifying us needs our answer more urgently than our ping.
      answer = spendable - (message.sender.wantsIntroduction ? 0 : barePing ?? 0)
    }
  }

  /// The bytes that are left for pings after an answer of this size.
  func credit(after answer: Int) -> Int { spendable - answer }

  /// Whether an answer of this size leaves enough to ping the listed member that the peer claims to be.
  func paysForPing(after answer: Int) -> Bool { barePing.map { credit(after: answer) >= $0 } ?? false }
}
