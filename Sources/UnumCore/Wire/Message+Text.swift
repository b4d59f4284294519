// The description of a datagram, for the trace of a running node.

extension Message {
  /// One line with the sender's stamp, the request or response, and the rumours.
  package var description: String {
    var parts = ["\(sender.address) holds \(stamp.description)"]
    switch body {
    case .ping(let target): parts.append("for \(target)")
    case .pingRequest(let target, _): parts.append("asks to ping \(target)")
    case .indirectAck(let target, _): parts.append("\(target) answered")
    case .notice(.unreachable): parts.append("nobody answers at your address")
    case .notice(.taken): parts.append("another process answers at your address")
    case .page(more: true): parts.append("more follows")
    case .page(more: false): parts.append("that is all")
    case .consensus(let message): parts.append(message.description)
    case .ack, .misdirected, .join, .nack, .gossip, .directMail, .pull: break
    }
    if wantsStoredCopy { parts.append("wants a stored copy") }
    // Nil means that the sender has alarms, but withholds them.
    if alarms != [] {
      let names = alarms?.names.joined(separator: " ") ?? "withheld"
      parts.append("alarms: \(names)")
    }
    return (parts + rumours.map(\.rumourDescription)).joined(separator: "; ")
  }
}

extension Record {
  fileprivate var rumourDescription: String {
    var text = "\(address) is \(state.status.rawValue) at \(incarnation)"
    if let accuser { text += ", says \(accuser)" }
    if hasEvidence { text += ", with evidence" }
    return text
  }
}
