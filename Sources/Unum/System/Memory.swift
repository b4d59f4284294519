// Memory operations that the C library does better than we could.

import CMalloc

#if canImport(Glibc)
  import Glibc
#elseif canImport(Musl)
  import Musl
#else
  import Darwin
#endif

package enum Memory {
  /// Whether these are the same bytes. The `==` of arrays compares them one by one, which is slow for whole pages.
  package static func isEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    guard one.count == other.count else { return false }
    return unsafe memcmp(one, other, one.count) == 0
  }

  /// Whether both places hold the same bytes. Each must have at least `count`.
  package static func isEqual(_ one: UnsafeRawPointer, _ other: UnsafeRawPointer, count: Int) -> Bool {
    unsafe memcmp(one, other, count) == 0
  }

  /// The same for secrets: it runs in constant time, so an attacker cannot guess a secret byte by byte.
  package static func isEqualSecret(_ one: UnsafeRawPointer, _ other: UnsafeRawPointer, count: Int) -> Bool {
    var difference: UInt64 = 0
    var place = 0
    while place + 8 <= count {
      unsafe difference |=
        one.loadUnaligned(fromByteOffset: place, as: UInt64.self)
        ^ other.loadUnaligned(fromByteOffset: place, as: UInt64.self)
      place += 8
    }
    while place < count {
      unsafe difference |= UInt64(
        one.load(fromByteOffset: place, as: UInt8.self) ^ other.load(fromByteOffset: place, as: UInt8.self))
      place += 1
    }
    return difference == 0
  }

  /// Returns the free memory that the C library has cached to the system. It takes about a millisecond.
  package static func giveBack() { unum_give_back_memory() }
}
