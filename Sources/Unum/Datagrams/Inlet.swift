// Hands the datagrams that NIO reads from a socket to the node, as plain bytes with their source.

import NIOCore
import UnumCore

/// The end of the channel's pipeline, which hands on datagrams. Whatever they contain, nothing here throws or closes.
final class Inlet: ChannelInboundHandler {
  typealias InboundIn = AddressedEnvelope<ByteBuffer>

  private let receiver: ([UInt8], Address, Bool) -> Void
  private let isGreeting: ([UInt8]) -> Bool
  private let noteError: () -> Void
  private let closed: () -> Void
  /// The last datagram read. It is handed on when the next one, or the end of this read, shows whether more follow.
  private var last: (bytes: [UInt8], sender: Address)?

  init(
    receiver: @escaping ([UInt8], Address, Bool) -> Void, isGreeting: @escaping ([UInt8]) -> Bool,
    noteError: @escaping () -> Void, closed: @escaping () -> Void
  ) {
    self.receiver = receiver
    self.isGreeting = isGreeting
    self.noteError = noteError
    self.closed = closed
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    let envelope = unwrapInboundIn(data)
    guard let sender = Address(envelope.remoteAddress) else { return }
    let bytes = Array(envelope.data.readableBytesView)
    guard !isGreeting(bytes) else { return }
    handOn(moreFollow: true)
    last = (bytes, sender)
  }

  func channelReadComplete(context: ChannelHandlerContext) { handOn(moreFollow: false) }

  private func handOn(moreFollow: Bool) {
    guard let (bytes, sender) = last.take() else { return }
    receiver(bytes, sender, moreFollow)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { noteError() }

  func channelInactive(context: ChannelHandlerContext) {
    // After an error that closes it, NIO does not say that the read is complete.
    handOn(moreFollow: false)
    closed()
  }
}
