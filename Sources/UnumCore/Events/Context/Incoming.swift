// A datagram that `Admission` has let in, as the other parts see it.

/// A message that carries its sender's cookie, or answers our nonce.
struct Incoming {
  let message: Message
  let source: Address
  /// The size of the datagram, in bytes.
  let size: Int
  /// Our request that it answers, even if another answer came before.
  let request: PendingRequests.Request?
  /// Whether it carries the cookie of the member that it claims to come from.
  let hasCookie: Bool
  /// Whether this is the first answer to that request. Networks duplicate datagrams.
  var isFirstAnswer = false
  /// Whether this is the first notice about that request, which may follow its ack.
  var isFirstNotice = false
  /// The sender's position in the member list, if the datagram is authentic (`isOwnWord`). It holds until the list
  /// changes; see `locate`.
  private(set) var member: Int?
  /// The stamp that we knew the sender to hold before this datagram.
  var previousStamp: Stamp?

  /// The address that its sender advertises.
  var sender: Address { message.sender.address }

  /// Whether it certainly comes from that address. An answer to a `join` may come from any node.
  var isOwnWord: Bool { hasCookie || request?.target == sender }

  /// The request, if this is the first answer to it.
  var answered: PendingRequests.Request? { isFirstAnswer ? request : nil }

  /// The purpose of the request, if this is the first ack for it.
  var acknowledged: PendingRequests.Purpose? { message.body == .ack ? answered?.purpose : nil }

  /// We answer a member at its advertised address, and anybody else at the source.
  var replyAddress: Address { isOwnWord ? sender : source }

  /// Whether we merge its stamp, which we do unless that is above the ceiling.
  func isStampTaken(_ context: Context) -> Bool { message.stamp.lastGeneration <= context.ceiling.forMembers }

  /// Finds the sender in the member list as it is now.
  mutating func locate(in context: Context) { member = isOwnWord ? context.members.index(of: sender) : nil }

  /// The sender's position, if the incarnation that we list has sent it. Another one may be another process.
  func listedProcess(in context: Context) -> Int? {
    member.flatMap { context.members[$0].incarnation == message.sender.incarnation ? $0 : nil }
  }
}
