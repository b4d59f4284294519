// Which of a cluster's keys encrypted a datagram. Operators compare these fingerprints, and never see a key.

/// The fingerprint of an encryption key: 64 bits that identify the key without revealing it.
public struct KeyID: Hashable, Sendable, CustomStringConvertible {
  @usableFromInline package let number: UInt64
  package init(_ number: UInt64) { self.number = number }

  /// Compares the 64 bits.
  @inlinable public static func == (left: KeyID, right: KeyID) -> Bool { left.number == right.number }

  /// The fingerprint as 16 hexadecimal digits.
  public var description: String {
    let digits = String(number, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }
}
