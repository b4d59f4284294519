// Cookies identify the sender of a datagram, whatever its source address, and need no shared key.
//
// A source address proves nothing: anybody can forge one, and honest datagrams may come from another address than the
// advertised one (port mappings, hosts with several addresses, temporary IPv6 addresses). So each process marks its
// datagrams with a cookie, a keyed hash of the destination. We learn a member's cookie when the member echoes our nonce
// from its advertised address. From then on, we attribute datagrams with that cookie to the member. The member sends
// this cookie only to us, so an impostor cannot learn it by contacting the member. Cookies cost eight bytes per
// datagram and no state. The model is QUIC's address validation and connection IDs (RFC 9000, sections 5.1 and 8.1).

/// The cookies that this process puts into its datagrams.
struct Cookies: Sendable {
  private let key: SecretKey

  /// Takes a key that is used for cookies only. It belongs to the process, so cookies change with a restart.
  init(key: SecretKey) { self.key = key }

  /// The cookie for datagrams to this address; never zero, which stands for "none known".
  func cookie(for address: Address) -> UInt64 { max(1, SipHash.hash(of: address, key: key)) }
}
