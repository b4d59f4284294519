// A planted bug: a node ignores a newer stamp unless its value is greater, so writes of smaller values never spread.
//
// Violation: lost

extension Node {
  package mutating func handle(_ event: Event, at now: Now, moreFollow: Bool = false) -> [Effect] {
    handleWithoutBug(hidingSmallerValue(in: event), at: now, moreFollow: moreFollow)
  }

  /// Caps the event's stamp at the node's own, unless its value is greater.
  private func hidingSmallerValue(in event: Event) -> Event {
    switch event {
    case .received(let bytes, let source):
      guard var message = try? Wire.decode(bytes, cluster: admission.cluster) else { return event }
      guard message.stamp.value <= stamp.value else { return event }
      message.stamp = min(message.stamp, stamp)
      message.paddedSize = bytes.count
      return .received(Wire.encode(message, cluster: admission.cluster), from: source)
    case .notified(let other, let notifier, let request, let provenance) where other.value <= stamp.value:
      return .notified(min(other, stamp), by: notifier, request, provenance: provenance)
    default: return event
    }
  }
}
