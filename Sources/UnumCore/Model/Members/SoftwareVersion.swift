// Which release of Unum a member runs, for operators who watch an upgrade; no node decides anything by it. It is part
// of a member's record, and changes only with the incarnation. It is stored as three bytes, because a string would make
// every record and entry longer.

/// The three numbers of a release.
package struct SoftwareVersion: Equatable, Sendable {
  package let major: UInt8
  package let minor: UInt8
  package let patch: UInt8

  /// Stands for an unknown release. An optional would not fit into the three spare bytes of a `MemberEntry`.
  package static let unknown = SoftwareVersion(0, 0, 0)

  package init(_ major: UInt8, _ minor: UInt8, _ patch: UInt8) {
    self.major = major
    self.minor = minor
    self.patch = patch
  }

  /// Reads a text such as `0.1.0`. Anything but three numbers up to 255 is unknown.
  package init(text: String) {
    let numbers = text.split(separator: ".").map { UInt8($0) }
    if numbers.count == 3, let major = numbers[0], let minor = numbers[1], let patch = numbers[2] {
      self.init(major, minor, patch)
    } else {
      self = .unknown
    }
  }

  /// The release as text, such as `0.1.0`; nil if it is unknown.
  package var text: String? { self == .unknown ? nil : "\(major).\(minor).\(patch)" }
}
