// Identifies the sender of a datagram, whatever its source address.
//
// A source address proves nothing: anybody can forge one, and honest datagrams may come from another address than the
// advertised one: behind a port mapping, on a host with several addresses, or with temporary IPv6 addresses. So each
// process marks its datagrams with a cookie for the address that it sends them to: a keyed hash that nobody else can
// make. A receiver learns a member's cookie when the member answers a nonce at its advertised address, and from then on
// a datagram with that cookie is attributed to the member. The cookie for an address travels only to that address, so
// anybody who asks for it in somebody else's name gets a different one. It costs eight bytes in each datagram, and
// nothing is stored about the receivers. (QUIC's address validation and connection IDs are the model: RFC 9000,
// sections 5.1 and 8.1.)
//
// Rejected: signing each datagram, which needs a shared key. Gossip encryption does that for clusters that have one.

/// The cookies that this process puts into its datagrams.
struct Cookies: Equatable, Sendable {
  private let key: SecretKey

  /// - Parameter key: used for cookies only. It belongs to the process, so a restarted process has different cookies.
  init(key: SecretKey) { self.key = key }

  /// The cookie for datagrams to this address; never zero, which stands for "none known".
  func cookie(for address: Address) -> UInt64 { max(1, SipHash.hash(of: address, key: key)) }
}
