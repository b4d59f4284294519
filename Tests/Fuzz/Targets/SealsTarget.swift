// Secrets: sealed datagrams that are right, changed or invented, and the fields in which clients send tokens.

import UnumCore

@testable import Unum
@testable import UnumHTTP

private typealias Node = Seal<ClusterKey>

/// The fuzz target `seals`.
enum SealsTarget {
  /// The first byte says what the others are.
  static func run(_ bytes: [UInt8]) throws(BrokenRule) {
    let rest = Array(bytes.dropFirst())
    switch (bytes.first ?? 0) % 4 {
    case 0: try openChanged(rest)
    case 1: try openInvented(rest)
    case 2: try sealAnything(rest)
    default: try checkAuthorization(rest)
    }
  }

  private static func node(_ boot: UInt64) throws(BrokenRule) -> Node {
    guard let key = ClusterKey(Array(repeating: 7, count: ClusterKey.size)), let ring = KeyRing([key]) else {
      throw BrokenRule("32 bytes are no key")
    }
    return Seal(ring, cluster: FuzzInput.cluster, boot: BootID(high: boot, low: boot))
  }

  /// Each pair of bytes changes one byte of a datagram. It passes only if nothing is left changed.
  private static func openChanged(_ changes: [UInt8]) throws(BrokenRule) {
    var (sender, receiver) = (try node(1), try node(2))
    let plain = Wire.framed(Array(repeating: 1, count: 90))
    guard let sealed = sender.seal(plain, salt: 3) else { throw BrokenRule("a datagram cannot be sealed") }
    var changed = sealed
    for place in stride(from: 0, to: changes.count - 1, by: 2) {
      changed[Int(changes[place]) % changed.count] ^= changes[place + 1]
    }
    let opened = try? receiver.open(changed, isFromHere: false, at: Instant(microseconds: 0))
    try expect(opened == (changed == sealed ? plain : nil), "a changed seal holds")
  }

  /// A stranger's bytes, behind all that a stranger can see.
  private static func openInvented(_ bytes: [UInt8]) throws(BrokenRule) {
    var (sender, receiver) = (try node(1), try node(2))
    let seen = sender.seal(Wire.framed(Array(repeating: 1, count: 90)), salt: 3) ?? []
    let prefix = seen.prefix(Int(bytes.first ?? 0) % SealedDatagram.bodyOffset)
    for datagram in [bytes, prefix + bytes] where datagram != seen {
      try expect(
        (try? receiver.open(datagram, isFromHere: false, at: Instant(microseconds: 0))) == nil,
        "an invented datagram passed")
    }
  }

  /// Whatever a node sends comes back. Only a header that stands alone has no checksum.
  private static func sealAnything(_ body: [UInt8]) throws(BrokenRule) {
    var (sender, receiver) = (try node(1), try node(2))
    let plain = Wire.framed(body.prefix(Wire.maximumPlainSize - Wire.headerSize - Wire.checksumSize))
    // Shorter ones are headers, without a checksum.
    guard plain.count > Wire.foreignAnswerSize + Wire.checksumSize else { return }
    let sealed = sender.seal(plain, salt: 3) ?? []
    try expect(sealed.count == plain.count + Wire.sealSize, "\(plain.count) bytes became \(sealed.count)")
    try expect(
      (try? receiver.open(sealed, isFromHere: false, at: Instant(microseconds: 0))) == plain,
      "a datagram came back changed")
  }

  /// The value of an Authorization field: only the token itself allows anything.
  private static func checkAuthorization(_ bytes: [UInt8]) throws(BrokenRule) {
    let token = String(repeating: "t", count: AccessToken.shortest)
    let rules = AccessRules(tokens: try? AccessTokens(text: "write \(token)\nread r\(token)"), opensNotify: false)
    let field = String(decoding: bytes, as: UTF8.self)
    for field in [field, "Bearer " + field] {
      let words = field.split(separator: " ")
      let isRight = words.count == 2 && words[0].lowercased() == "bearer" && words[1] == token
      try expect(rules.rights([field]).contains(.write) == isRight, "the field \(field) is judged wrongly")
    }
  }
}
