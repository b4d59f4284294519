// A datagram that `Admission` has let in, as the other parts see it.

/// A message that has proved its origin: it carries its sender's cookie, or repeats the nonce of one of our requests.
struct Incoming {
  let message: Message
  let source: Address
  /// The size of the datagram, in bytes.
  let size: Int
  /// Our request that the message responds to, even if another response came before.
  let request: PendingRequests.Request?
  /// Whether the message carries the cookie of the member that it claims to come from.
  let hasCookie: Bool
  /// Whether this is the first response to `request`. Networks duplicate datagrams.
  var isFirstResponse = false
  /// Whether this is the first notice about `request`. A request may get both an ack and a notice.
  var isFirstNotice = false
  /// The sender's index in the member list; nil if the sender is unlisted, or the message is not first-hand. After the
  /// list changes, call `locate` again.
  private(set) var senderIndex: Int?
  /// The stamp that we knew the sender to hold before this datagram.
  var previousStamp: Stamp?

  /// The sender's advertised address.
  var sender: Address { message.sender.address }

  /// Whether the message is known to come from `sender`. A response to a `join` may come from any node.
  var isFirstHand: Bool { hasCookie || request?.target == sender }

  /// The request, if this is the first response to it.
  var completedRequest: PendingRequests.Request? { isFirstResponse ? request : nil }

  /// The purpose of the request, if this is the first ack for it.
  var acknowledgedPurpose: PendingRequests.Purpose? {
    guard message.body == .ack else { return nil }
    return completedRequest?.purpose
  }

  /// Where to respond: the advertised address if the message is known to come from there, and otherwise its source.
  var replyAddress: Address { isFirstHand ? sender : source }

  /// Whether we merge the message's stamp, which we do unless it is above the ceiling.
  func isStampAccepted(_ context: Context) -> Bool { message.stamp.lastGeneration <= context.ceiling.forMembers }

  /// Finds the sender in the member list as it is now.
  @inline(__always)
  mutating func locate(in context: Context) {
    if isFirstHand {
      senderIndex = context.members.index(of: sender)
    } else {
      senderIndex = nil
    }
  }

  /// The sender's index in the member list; nil unless we list the very incarnation that sent the message. Another
  /// incarnation may be another process.
  func senderIndexIfSameIncarnation(in context: Context) -> Int? {
    guard let index = senderIndex else { return nil }
    guard context.members[index].incarnation == message.sender.incarnation else { return nil }
    return index
  }
}
