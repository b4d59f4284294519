// Signed integers of one to ten bytes, as `sint64` in Protocol Buffers, so that a batch holds many small operations.
//
// The numbers 0, -1, 1, -2 … become 0, 1, 2, 3 … (zigzag). Each byte has seven bits of that, the lowest first, and
// bit 7 if another byte follows. Only the shortest form is valid, so a number's size follows from its value.

extension Wire {
  fileprivate static func zigzag(_ number: Int64) -> UInt64 { UInt64(bitPattern: (number << 1) ^ (number >> 63)) }

  static func size(ofVarint number: Int64) -> Int { max(1, (64 - zigzag(number).leadingZeroBitCount + 6) / 7) }
}

extension WireEncoder {
  mutating func put(varint number: Int64) {
    var rest = Wire.zigzag(number)
    while rest >= 128 {
      put(UInt8(rest & 127) | 128)
      rest >>= 7
    }
    put(UInt8(rest))
  }
}

extension WireDecoder {
  mutating func varint() throws(DecodeError) -> Int64 {
    var bits: UInt64 = 0
    for shift in stride(from: 0, to: 64, by: 7) {
      let byte = try integer(UInt8.self)
      // A zero after the first byte is needless, and the tenth byte has room for one bit.
      guard byte > 0 || shift == 0, byte <= 1 || shift < 63 else { throw DecodeError(.malformed) }
      bits |= UInt64(byte & 127) << shift
      if byte < 128 { break }
    }
    return Int64(bits >> 1) ^ -Int64(bits & 1)
  }
}
