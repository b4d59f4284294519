// The header fields that the server or a route reads, collected in one pass. All others are passed over.

import NIOHTTP1

/// What a request's header fields say. The values of a repeated field are joined by commas (RFC 9110, section 5.3).
struct RequestFields: Sendable {
  private enum Name: String, CaseIterable {
    case accept, authorization, connection, expect, forwarded, host, origin, prefer, purpose, upgrade, via
    case acceptLanguage = "accept-language"
    case accessControlRequestHeaders = "access-control-request-headers"
    case contentLength = "content-length"
    case idempotencyKey = "idempotency-key"
    case ifMatch = "if-match"
    case ifNoneMatch = "if-none-match"
    case lastEventID = "last-event-id"
    case secFetchMode = "sec-fetch-mode"
    case secFetchSite = "sec-fetch-site"
    case secPurpose = "sec-purpose"
    case unumSignature = "unum-signature"
    case userAgent = "user-agent"
    case xMoz = "x-moz"
    case xPurpose = "x-purpose"
    case xRealIP = "x-real-ip"

    /// By the length of their text, so that a field is compared with one or two of them.
    private static let byLength = (0..<32).map { length in
      allCases.filter { $0.rawValue.utf8.count == length }.map { (name: $0, text: $0.rawValue) }
    }

    init?(of field: String) {
      let length = field.utf8.count
      guard length < Name.byLength.count, let known = Name.byLength[length].first(where: { field.matches($0.text) })
      else { return nil }
      self = known.name
    }
  }

  /// The last Host field, or the host of an absolute target.
  var host: String?
  private(set) var hostCount = 0
  private(set) var contentLength = 0
  private(set) var expect: String?
  private(set) var hasConnection = false
  private(set) var hasUpgrade = false

  private(set) var accept: String?
  private(set) var authorization: [String] = []
  private(set) var signature: String?
  private(set) var ifMatch: String?
  private(set) var ifNoneMatch: String?
  private(set) var lastEventID: String?
  private(set) var prefer: String?
  private(set) var hasIdempotencyKey = false
  /// Whether a proxy says that it has passed the request on.
  private(set) var isForwarded = false
  private(set) var browser = BrowserFields()

  init(_ headers: HTTPHeaders) {
    for (field, value) in headers {
      if let name = Name(of: field) {
        take(name, value.trimmed)
      } else if field.matches("x-forwarded-", asPrefix: true) {
        isForwarded = true
      }
    }
  }

  private mutating func take(_ name: Name, _ value: String) {
    switch name {
    case .host:
      host = value
      hostCount += 1
    case .contentLength: contentLength = Int(value) ?? .max
    case .expect: expect.add(value)
    case .connection: hasConnection = true
    case .upgrade: hasUpgrade = true
    case .accept: accept.add(value)
    case .authorization: authorization.append(value)
    case .unumSignature: signature.add(value)
    case .ifMatch: ifMatch.add(value)
    case .ifNoneMatch: ifNoneMatch.add(value)
    case .lastEventID: lastEventID.add(value)
    case .prefer: prefer.add(value)
    case .idempotencyKey: hasIdempotencyKey = true
    case .forwarded, .via, .xRealIP: isForwarded = true
    case .origin: browser.origin.add(value)
    case .secFetchSite: browser.site.add(value)
    case .secFetchMode: browser.hasMode = true
    case .acceptLanguage: browser.hasLanguage = true
    case .accessControlRequestHeaders: browser.requestedFields.add(value)
    // Every browser's User-Agent begins like this. So does PowerShell's, but people use that like curl.
    case .userAgent: browser.isNamed = value.hasPrefix("Mozilla/") && !value.contains("PowerShell")
    // The last three are what browsers sent before there was a standard.
    case .secPurpose, .purpose, .xPurpose, .xMoz: browser.isPrefetch = browser.isPrefetch || value.hasPrefix("pre")
    }
  }
}

extension String? {
  fileprivate mutating func add(_ value: String) { self = map { $0 + ", " + value } ?? value }
}

extension String {
  /// Whether this is that word, whatever its case. The word has no capitals.
  func matches(_ word: String, asPrefix: Bool = false) -> Bool {
    let own = utf8.span
    let other = word.utf8.span
    guard own.count == other.count || asPrefix && own.count > other.count else { return false }
    for index in other.indices where own[index] | 0x20 != other[index] { return false }
    return true
  }

  /// The text without the blanks that a field's value may have after it (RFC 9110, section 5.5).
  fileprivate var trimmed: String {
    let blanks = utf8.reversed().prefix { $0 == UInt8(ascii: " ") || $0 == UInt8(ascii: "\t") }
    return blanks.isEmpty ? self : String(decoding: utf8.dropLast(blanks.count), as: UTF8.self)
  }
}
