// The anti-amplification limit: divides the bytes of an unverified peer's datagram among the datagrams that it causes.
//
// Anybody can forge a source, so a node that sent more than it received would amplify an attack on a third party (RFC
// 9000, section 8, has the same rule).
//
// An unverified peer's datagram can make us send three things: a response, pings to verify the claimed address, and a
// notice if that address is wrong. We first reserve bytes for one ping and the notice. The response may use the rest,
// and any bytes left over pay for more pings.

struct AmplificationLimit {
  /// The size limit of the response. It may be too small for any response.
  let maximumResponseSize: Int
  /// The nonce that a notice repeats; nil unless the datagram is a `join` that is long enough to pay for one.
  let joinNonce: UInt64?
  /// The size of the record that a verifying ping asks for; nil if the datagram is too short to introduce its sender.
  let expectedRecordSize: Int?
  /// The bytes for the response and the pings together.
  private let spendable: Int
  /// The size of a ping without records to a listed member; nil if the claimed address is not listed.
  private let barePingSize: Int?

  /// The budget for a datagram of `size` bytes. `isListed` tells whether its claimed address is in the member list.
  init(_ message: Message, size: Int, isListed: Bool, localAddress: Address) {
    let address = message.sender.address
    // A node that wants to be listed pads its datagram to this size.
    let isIntroduction = size >= Wire.introductionSize
    barePingSize = isListed ? Wire.pingSize(of: address, from: localAddress) : nil

    // Reserve the notice.
    if isIntroduction, message.body == .join {
      joinNonce = message.nonce
      spendable = size - Wire.noticeSize(from: localAddress)
    } else {
      joinNonce = nil
      spendable = size
    }

    // Reserve the first ping.
    if isIntroduction {
      let recordSize = AmplificationLimit.sizeOfSenderRecord(in: message)
      // The ping is as long as the ack that it asks for.
      let pingSize = Wire.emptyMessageSize(from: address) + recordSize
      expectedRecordSize = recordSize
      maximumResponseSize = spendable - pingSize
    } else if let barePingSize, !message.sender.wantsIntroduction {
      expectedRecordSize = nil
      maximumResponseSize = spendable - barePingSize
    } else {
      // Reserve no ping. Either the address is not listed, or the member has restarted and needs our response more
      // urgently than our ping.
      expectedRecordSize = nil
      maximumResponseSize = spendable
    }
  }

  /// The size of the sender's own record, or the maximum if the message does not include it.
  private static func sizeOfSenderRecord(in message: Message) -> Int {
    let record = message.rumours.first { $0.address == message.sender.address }
    guard let record else { return Wire.maximumRecordSize }
    return Wire.size(of: record)
  }

  /// The bytes that are left for pings after a response of this size.
  func credit(after responseSize: Int) -> Int { spendable - responseSize }

  /// Whether a response of this size leaves enough to ping the listed member that the peer claims to be.
  func paysForPing(after responseSize: Int) -> Bool {
    guard let barePingSize else { return false }
    return credit(after: responseSize) >= barePingSize
  }
}
