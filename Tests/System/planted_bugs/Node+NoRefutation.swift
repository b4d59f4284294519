// A planted bug: a node never sees what others say about it, so after a short pause it stays dead on all their lists.
//
// Violation: unaware

extension Node {
  package mutating func handle(_ event: Event, at now: Now, moreFollow: Bool = false) -> [Effect] {
    var event = event
    if case .received(let bytes, let source) = event, var message = try? Wire.decode(bytes, cluster: admission.cluster)
    {
      let localAddress = identity.address
      message.rumours.removeAll { $0.address == localAddress }
      message.paddedSize = bytes.count
      event = .received(Wire.encode(message, cluster: admission.cluster), from: source)
    }
    return handleWithoutBug(event, at: now, moreFollow: moreFollow)
  }
}
