package import NIOCore

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

extension ByteBuffer {
  /// Searches these offsets of the readable bytes. A loop in Swift would add a tenth to the cost of a browser's read.
  package func firstOffset(of byte: UInt8, in range: Range<Int>) -> Int? {
    unsafe withUnsafeReadableBytes { bytes in
      guard let base = bytes.baseAddress, range.upperBound <= bytes.count else { return nil }
      guard let found = unsafe memchr(base + range.lowerBound, Int32(byte), range.count) else { return nil }
      return unsafe UnsafeRawPointer(found) - base
    }
  }
}
