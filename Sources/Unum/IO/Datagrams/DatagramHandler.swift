import NIOCore
import UnumCore

/// Hands the datagrams that NIO reads to the node, as bytes with their source, unless they have waited for too long
/// (see `LoadShedder`). No datagram makes this handler throw or close the channel.
final class DatagramHandler: ChannelInboundHandler {
  typealias InboundIn = AddressedEnvelope<ByteBuffer>

  private let receiver: (_ bytes: [UInt8], _ source: Address, _ moreFollow: Bool) -> Void
  /// Gets the source of each datagram that is dropped as stale. If this is nil, no datagram is dropped.
  private let onDrop: ((Address) -> Void)?
  private let isSelfTest: ([UInt8]) -> Bool
  private let countError: () -> Void
  private let onClose: () -> Void
  /// The datagrams of the current read so far.
  private var batch: [AddressedEnvelope<ByteBuffer>] = []
  private var loadShedder = LoadShedder()
  /// The last datagram read. We delay its delivery, because the receiver must be told whether more follow. We know that
  /// only at the next datagram, or at the end of the read.
  private var pending: (bytes: [UInt8], sender: Address)?

  init(
    receiver: @escaping ([UInt8], Address, Bool) -> Void, dropped: ((Address) -> Void)?,
    isSelfTest: @escaping ([UInt8]) -> Bool, countError: @escaping () -> Void, closed: @escaping () -> Void
  ) {
    self.receiver = receiver
    self.onDrop = dropped
    self.isSelfTest = isSelfTest
    self.countError = countError
    self.onClose = closed
  }

  func handlerAdded(context: ChannelHandlerContext) {
    // The kernel starts recording arrival times only when first asked for one. Ask now, and ignore the result.
    _ = context.channel.withSocket(SocketCalls.ageOfLastDatagram)
  }

  func channelRead(context: ChannelHandlerContext, data: NIOAny) {
    batch.append(unwrapInboundIn(data))
    if batch.count == LoadShedder.batchSize { processBatch(from: context.channel) }
  }

  func channelReadComplete(context: ChannelHandlerContext) {
    if !batch.isEmpty { processBatch(from: context.channel) }
    deliverPending(moreFollow: false)
  }

  private func processBatch(from channel: any Channel) {
    // This takes a system call, so it is computed only if the load shedder asks: for a full batch.
    var age: Duration { channel.withSocket(SocketCalls.ageOfLastDatagram) ?? .zero }
    let isStale = loadShedder.isStale(count: batch.count, age: age, at: .sinceBoot)
    defer { batch.removeAll(keepingCapacity: true) }
    for envelope in batch {
      guard let sender = Address(envelope.remoteAddress) else { continue }
      if isStale, let onDrop {
        onDrop(sender)
      } else {
        enqueue(Array(envelope.data.readableBytesView), from: sender)
      }
    }
  }

  private func enqueue(_ bytes: [UInt8], from sender: Address) {
    guard !isSelfTest(bytes) else { return }
    deliverPending(moreFollow: true)
    pending = (bytes, sender)
  }

  private func deliverPending(moreFollow: Bool) {
    guard let (bytes, sender) = pending.take() else { return }
    receiver(bytes, sender, moreFollow)
  }

  func errorCaught(context: ChannelHandlerContext, error: any Error) { countError() }

  func channelInactive(context: ChannelHandlerContext) {
    // NIO does not report the end of a read after an error that closes the channel.
    channelReadComplete(context: context)
    onClose()
  }
}
