// Signed integers of one to ten bytes, as `sint64` in Protocol Buffers, so that a batch holds many small operations.
//
// The numbers 0, -1, 1, -2 … become 0, 1, 2, 3 … (zigzag). Each byte holds seven bits of the result, the lowest first.
// A byte's top bit is set if another byte follows. Only the shortest form is valid, so a number's size follows from its
// value.

private enum Varint {
  static let bitsPerByte = 7
  static let payloadMask: UInt8 = 0x7F
  static let continuationFlag: UInt8 = 0x80

  static func zigzagEncode(_ number: Int64) -> UInt64 { UInt64(bitPattern: (number << 1) ^ (number >> 63)) }
  static func zigzagDecode(_ bits: UInt64) -> Int64 { Int64(bits >> 1) ^ -Int64(bits & 1) }
}

extension Wire {
  static func size(ofVarint number: Int64) -> Int {
    let significantBits = UInt64.bitWidth - Varint.zigzagEncode(number).leadingZeroBitCount
    let bytesRoundedUp = (significantBits + Varint.bitsPerByte - 1) / Varint.bitsPerByte
    return max(1, bytesRoundedUp)
  }
}

extension WireEncoder {
  mutating func put(varint number: Int64) {
    var rest = Varint.zigzagEncode(number)
    while rest > UInt64(Varint.payloadMask) {
      let payload = UInt8(truncatingIfNeeded: rest) & Varint.payloadMask
      put(payload | Varint.continuationFlag)
      rest >>= Varint.bitsPerByte
    }
    put(UInt8(rest))
  }
}

extension WireDecoder {
  mutating func varint() throws(DecodeError) -> Int64 {
    var bits: UInt64 = 0
    for shift in stride(from: 0, to: UInt64.bitWidth, by: Varint.bitsPerByte) {
      let byte = try integer(UInt8.self)
      let isNeedlessZero = byte == 0 && shift > 0
      // The tenth byte has room for only one bit.
      let overflows = shift == 63 && byte > 1
      if isNeedlessZero || overflows { throw DecodeError(.malformed) }
      bits |= UInt64(byte & Varint.payloadMask) << shift
      if byte & Varint.continuationFlag == 0 { break }
    }
    return Varint.zigzagDecode(bits)
  }
}
