// Finds a write's parameters in a JSON body, where people put them for most other interfaces.

import NIOCore
import UnumText

enum JSONBody {
  /// The parameters that change what a write does. Monitoring systems send a `value`, `timeout` or `cluster` of their
  /// own, so those are left alone.
  private static let parameters: [String] = ["for", "then", "wait", "force"]

  /// The first such parameter at the top of an object; nil for any other body. Go's programs capitalise their fields.
  static func writeParameter(in body: ByteBufferView) -> String? {
    guard body.contains(UInt8(ascii: "{")) else { return nil }
    // Bytes that are not UTF-8 do not matter here, because the rest of the body is ignored.
    let object = JSON.value([String: AnyJSON].self, from: String(decoding: body, as: UTF8.self))
    let names = object.map { Array($0.keys) } ?? names(inMangled: body)
    return parameters.first { parameter in names.contains { $0.matches(parameter) } }
  }

  /// The first fields of an object that is no JSON. Windows' shells make `{for:30m}` of what people type.
  private static func names(inMangled body: ByteBufferView) -> [String] {
    let bare = body.filter { $0 > UInt8(ascii: " ") && $0.isASCII }
    let object = bare.drop(while: isQuoting)
    guard object.first == UInt8(ascii: "{") else { return [] }
    var names: [String] = []
    var quoteCount = 0
    for field in object.dropFirst().prefix(while: { $0 != UInt8(ascii: "{") }).split(separator: UInt8(ascii: ",")) {
      // After an odd number of quotes, the comma is part of a text.
      if quoteCount.isMultiple(of: 2), let colon = field.firstIndex(of: UInt8(ascii: ":")) {
        names.append(String(decoding: field[..<colon].filter { !isQuoting($0) }, as: UTF8.self))
      }
      quoteCount += field.count { $0 == UInt8(ascii: "\"") }
    }
    return names
  }

  private static func isQuoting(_ byte: UInt8) -> Bool {
    #"'"\"#.utf8.contains(byte)
  }
}

/// Any JSON value, which is not looked at.
struct AnyJSON: Decodable { init(from decoder: any Decoder) {} }
