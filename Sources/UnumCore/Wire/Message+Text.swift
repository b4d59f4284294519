// What a datagram says, in words, for the trace of a running node.

extension Message {
  /// One line with the sender's stamp, the request or answer, and the rumours.
  package var inWords: String {
    var parts = ["\(sender.address) holds \(stamp.inWords)"]
    switch body {
    case .ping(let target): parts.append("for \(target)")
    case .pingRequest(let target, _): parts.append("asks to ping \(target)")
    case .indirectAck(let target, _): parts.append("\(target) answered")
    case .notice(.unreachable): parts.append("nobody answers at your address")
    case .notice(.taken): parts.append("another process answers at your address")
    case .page(let more): parts.append(more ? "more follows" : "that is all")
    case .consensus(let message): parts.append(message.inWords)
    case .ack, .misdirected, .join, .nack, .gossip, .directMail, .pull: break
    }
    if alarms != [] { parts.append("alarms: \(alarms?.names.joined(separator: " ") ?? "withheld")") }
    return (parts + rumours.map(\.inWords)).joined(separator: "; ")
  }
}

extension Record {
  fileprivate var inWords: String {
    "\(address) is \(state.status.rawValue) at \(incarnation)" + (accuser.map { ", says \($0)" } ?? "")
      + (hasEvidence ? ", with evidence" : "")
  }
}
