// Finds bytes among bytes, for the rules that read whole answers.
//
// Rejected: the standard library's `firstRange(of:)`, which is not specialised for bytes and took three quarters of the
// HTTP target's time, and a loop of our own, in which the fuzzer would trace each comparison.

#if canImport(Darwin)
  import Darwin
#elseif canImport(Musl)
  import Musl
#else
  import Glibc
#endif

extension Array where Element == UInt8 {
  /// Where these bytes occur, from left to right and without overlaps. An empty pattern occurs nowhere.
  func occurrences(of pattern: [UInt8]) -> [Range<Int>] {
    var found: [Range<Int>] = []
    var next = 0
    while let first = pattern.first, let start = firstIndex(of: first, from: next) {
      let isMatch = self[start...].starts(with: pattern)
      next = start + (isMatch ? pattern.count : 1)
      if isMatch { found.append(start..<next) }
    }
    return found
  }

  private func firstIndex(of byte: UInt8, from start: Int) -> Int? {
    unsafe withUnsafeBytes { bytes in
      guard let base = bytes.baseAddress, let found = unsafe memchr(base + start, Int32(byte), count - start)
      else { return nil }
      return unsafe UnsafeRawPointer(found) - base
    }
  }
}
