// The few header fields that mean something here, found in one pass.

import NIOHTTP1
import UnumCore

/// What the fields of a request say.
struct RequestFields {
  /// The value of each Host field.
  private(set) var hosts: [String] = []
  private(set) var expect: String?
  /// All Accept fields, joined by commas.
  private(set) var accept: String?
  private(set) var upgrade = false
  private(set) var contentLength: String?
  private(set) var isChunked = false
  /// All If-None-Match fields, joined by commas.
  private(set) var ifNoneMatch: String?
  private(set) var hasIfMatch = false
  private(set) var authorization: [String] = []
  /// The proof that a notify comes from a member (see `NotifySignatures`).
  private(set) var signature: String?
  /// How long the client would wait for an answer, from Prefer.
  private(set) var wait: Duration?
  /// The last event that the client of a stream got.
  private(set) var lastEvent: Stamp?
  /// What a browser says about where the request comes from.
  private(set) var browser = BrowserFields()

  init(_ headers: HTTPHeaders) {
    for (name, value) in headers {
      // The length alone distinguishes almost all of them.
      switch name.utf8.count {
      case 4 where name.lowercased() == "host": hosts.append(value.withoutBlanksAround)
      case 6 where name.lowercased() == "expect": expect = value.withoutBlanksAround
      case 6 where name.lowercased() == "accept": accept = accept.map { $0 + "," + value } ?? value
      case 6 where name.lowercased() == "prefer": wait = WaitTime.preferred(value) ?? wait
      case 7 where name.lowercased() == "upgrade": upgrade = true
      case 8 where name.lowercased() == "if-match": hasIfMatch = true
      case 13 where name.lowercased() == "authorization": authorization.append(value.withoutBlanksAround)
      case 13 where name.lowercased() == "if-none-match": ifNoneMatch = ifNoneMatch.map { $0 + "," + value } ?? value
      case 13 where name.lowercased() == "last-event-id": lastEvent = Stamp(text: value.withoutBlanksAround)
      case 14 where name.lowercased() == "content-length": contentLength = value.withoutBlanksAround
      case 14 where name.lowercased() == "unum-signature": signature = value.withoutBlanksAround
      case 17 where name.lowercased() == "transfer-encoding": isChunked = true
      default: browser.take(name, value.withoutBlanksAround)
      }
    }
  }
}

extension String {
  /// The text without the blanks that a field's value may have on either side (RFC 9110, section 5.5).
  fileprivate var withoutBlanksAround: String {
    let isBlank = { (byte: UInt8) in byte == UInt8(ascii: " ") || byte == UInt8(ascii: "\t") }
    // Nearly all values have none, and are not copied.
    guard let first = utf8.first, let last = utf8.last, isBlank(first) || isBlank(last) else { return self }
    guard let start = utf8.firstIndex(where: { !isBlank($0) }), let end = utf8.lastIndex(where: { !isBlank($0) }) else {
      return ""
    }
    return String(self[start...end])
  }
}
