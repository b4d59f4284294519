// A planted bug: a node ignores a newer stamp unless its value is greater, so writes of smaller values never spread.
//
// Violation: lost

extension Node {
  package mutating func handle(_ event: Event, at now: Now, moreFollow: Bool = false) -> [Effect] {
    var event = event
    if case .received(let bytes, let source) = event, var message = try? Wire.decode(bytes, cluster: admission.cluster),
      message.stamp.value <= stamp.value
    {
      (message.stamp, message.paddedSize) = (min(message.stamp, stamp), bytes.count)
      event = .received(Wire.encode(message, cluster: admission.cluster), from: source)
    } else if case .notified(let other, _, let notifier, let request) = event, other.value <= stamp.value {
      event = .notified(min(other, stamp), by: notifier, request)
    }
    return handleWithoutBug(event, at: now, moreFollow: moreFollow)
  }
}
