// Which of a cluster's keys encrypted a datagram. Operators compare these names, and never see a key.

/// The public name of a key: 64 bits that are derived from it, written as 16 hexadecimal digits.
public struct KeyID: Hashable, Sendable, CustomStringConvertible {
  @usableFromInline package let number: UInt64
  package init(_ number: UInt64) { self.number = number }

  /// Compares the 64 bits.
  @inlinable public static func == (left: KeyID, right: KeyID) -> Bool { left.number == right.number }

  /// The name as 16 hexadecimal digits.
  public var description: String {
    let digits = String(number, radix: 16)
    return String(repeating: "0", count: 16 - digits.count) + digits
  }
}
