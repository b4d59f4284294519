package import NIOCore

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension ByteBuffer {
  /// Finds a byte within this range of the readable bytes. It uses `memchr`, because a loop in Swift would make a
  /// browser's request 10 % more expensive to serve.
  package func firstOffset(of byte: UInt8, in range: Range<Int>) -> Int? {
    unsafe withUnsafeReadableBytes { bytes in
      guard let base = bytes.baseAddress, range.upperBound <= bytes.count else { return nil }
      guard let found = unsafe memchr(base + range.lowerBound, Int32(byte), range.count) else { return nil }
      return unsafe UnsafeRawPointer(found) - base
    }
  }
}
