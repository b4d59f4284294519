// Why a node drops something that came from the network. A drop increments a counter, and has no other effect.

/// The reason for a drop. The raw values are published as labels: a case may be renamed, but its value must stay.
package enum DropReason: String, CaseIterable, Sendable {
  /// The datagram is longer than `Wire.maximumSize`.
  case oversized = "oversized"
  /// The datagram ends too early, or a field has an impossible value.
  case malformed = "malformed"
  /// The checksum is wrong.
  case corrupted = "corrupted"
  /// The datagram has another version of the wire format.
  case version = "version"
  /// The datagram has an unknown kind or flag that is marked as critical (see "Room to grow" in `Wire`).
  case unsupported = "unsupported"
  /// The header names another cluster, or the sender holds another cluster's value (see `IdentityKeeper`).
  case cluster = "cluster"
  /// The datagram is encrypted with a key that we do not have.
  case encrypted = "encrypted"
  /// The datagram names an address that cannot be reached.
  case address = "address"
  /// The datagram has an impossible incarnation.
  case incarnation = "incarnation"
  /// A stamp, ballot or round is above the ceiling for members (see `GenerationCeiling`). This also counts
  /// invalid timers, and consensus messages that do not fit our list of voters.
  case stamp = "stamp"
  /// A notify is above the ceiling for unverified peers.
  case notify = "notify"
  /// The datagram came from an unverified peer whose rate limit was used up.
  case flood = "flood"
  /// A response matches no request of ours, or comes from a node that we did not ask.
  case unsolicited = "unsolicited"
  /// The request is allowed only from members, or only from voters.
  case notMember = "not_member"
  /// The member list has no room for another member.
  case full = "full"
  /// The datagram is not encrypted, and our mode requires encryption.
  case unencrypted = "unencrypted"
  /// The authentication tag is wrong: somebody without the key made or changed the datagram.
  case forged = "forged"
  /// An encrypted datagram is a replay, or too old to check.
  case replayed = "replayed"
  /// The datagram waited too long in the socket's queue (see `LoadShedder`).
  case stale = "stale"
  /// The datagram is not encrypted, and comes from an address that is not nearby.
  case distant = "distant"
}

extension DropReason {
  /// The position of this case in `allCases`, without a search.
  var index: Int {
    switch self {
    case .oversized: 0
    case .malformed: 1
    case .corrupted: 2
    case .version: 3
    case .unsupported: 4
    case .cluster: 5
    case .encrypted: 6
    case .address: 7
    case .incarnation: 8
    case .stamp: 9
    case .notify: 10
    case .flood: 11
    case .unsolicited: 12
    case .notMember: 13
    case .full: 14
    case .unencrypted: 15
    case .forged: 16
    case .replayed: 17
    case .stale: 18
    case .distant: 19
    }
  }
}
