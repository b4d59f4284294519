// The classes of ASCII characters that HTTP's syntax uses.

extension UInt8 {
  var isASCII: Bool { self < 0x80 }
  var isASCIIDigit: Bool { (UInt8(ascii: "0")...UInt8(ascii: "9")).contains(self) }
  var isASCIILetter: Bool { (UInt8(ascii: "a")...UInt8(ascii: "z")).contains(caseFolded) }
  var isSpaceOrTab: Bool { self == UInt8(ascii: " ") || self == UInt8(ascii: "\t") }
  var isLineBreak: Bool { self == UInt8(ascii: "\r") || self == UInt8(ascii: "\n") }

  /// The byte with ASCII's lower-case bit set, which turns `A` into `a`. Digits and `-` have that bit already.
  @inline(__always) var caseFolded: UInt8 { self | 0x20 }
}
