import ArgumentParser
import Unum
import UnumText

/// Ways to print a value as its 64 bits, in two's complement. `unum set` accepts `hex` and `binary` too.
enum BitNotation: EnumerableFlag {
  case hex, binary, bits

  static func help(for notation: BitNotation) -> ArgumentHelp? {
    switch notation {
    case .hex: "Print the value in hexadecimal, such as 0x2a."
    case .binary: "Print the value in binary, such as 0b101010."
    case .bits: "Print the numbers of the bits that are on, such as 1 3 5."
    }
  }

  /// Parses the value of `--bit`.
  static func number(ofBit text: String) throws(ConfigurationError) -> Int {
    guard let number = Int(countText: text.trimmed), number < Int64.bitWidth else {
      throw ConfigurationError(given: "--bit \(text)", problem: "not a bit", remedy: "give a number from 0 to 63")
    }
    return number
  }

  func text(of value: Int64) -> String {
    let pattern = UInt64(bitPattern: value)
    switch self {
    case .hex: return "0x" + String(pattern, radix: 16)
    case .binary: return "0b" + String(pattern, radix: 2)
    case .bits:
      let bitsThatAreOn = (0..<UInt64.bitWidth).filter { bit in (pattern >> bit) & 1 == 1 }
      return bitsThatAreOn.map { "\($0)" }.joined(separator: " ")
    }
  }
}
