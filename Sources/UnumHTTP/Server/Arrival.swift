// A request between NIO's decoder and Hummingbird, which sees neither its version nor how many hosts it names.

import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum

/// A request whose head has arrived, and as much of its body as has.
struct Arrival {
  private(set) var head: HTTPRequestHead
  private(set) var body: ByteBuffer?
  /// Whether the client waits for `100 Continue` before it sends the body.
  var awaitsContinue = false
  /// Whether the connection ends with the answer.
  private(set) var isLast: Bool
  /// The length that the head announces for the body.
  private var length = 0

  /// Checks what is wrong with a head, whatever its route.
  /// - Parameter knownHost: the last host that this connection named, which need not be checked again.
  init(_ head: HTTPRequestHead, isSecure: Bool, knownHost: inout String) throws(Refusal) {
    guard head.version.major == 1 else { throw .otherProtocol }
    guard head.uri.utf8.count <= HTTPLimits.target else { throw .targetTooLong }
    self.head = head
    isLast = head.version == .http1_0 && !head.isKeepAlive
    var hosts = 0
    for (name, value) in head.headers {
      if name.isField("host") {
        hosts += 1
        if value != knownHost { try Arrival.check(host: value) }
        knownHost = value
      } else {
        try take(name, value)
      }
    }
    // With several hosts, or none in HTTP/1.1, the target is ambiguous (RFC 9112, section 3.2).
    guard hosts == 1 || hosts == 0 && head.version == .http1_0 else {
      throw .badRequest("A request has exactly one Host field, and this one has \(hosts).")
    }
    try normalizeTarget(scheme: isSecure ? "https://" : "http://")
    guard length == 0 || length <= bodyLimit else { throw .bodyTooLong }
  }

  /// Only flags take a large body. They are answered at once, so no client that waits can make us keep one.
  private var bodyLimit: Int { head.uri.hasPrefix(Route.flags.path) ? HTTPLimits.context : HTTPLimits.body }

  private mutating func take(_ name: String, _ value: String) throws(Refusal) {
    if name.isField("content-length") {
      length = Int(value.trimmed) ?? .max
    } else if name.isField("connection") {
      isLast = isLast || !head.isKeepAlive
    } else if name.isField("upgrade") {
      // The decoder reads no request after an offer of another protocol.
      isLast = true
    } else if name.isField("expect") {
      guard value.trimmed.lowercased() == "100-continue" else {
        throw Refusal(.expectationFailed, "bad_request", "The only Expect that is supported is 100-continue.")
      }
      awaitsContinue = head.version != .http1_0
    }
  }

  /// The error does not repeat the host, because a token may precede it, as passwords do in a URL.
  private static func check(host: String, mayBeEmpty: Bool = true) throws(Refusal) {
    // Some probes send an empty one, which is a valid value (RFC 9110, section 7.2).
    guard mayBeEmpty && host.trimmed.isEmpty || Authority(host.trimmed) != nil else {
      throw .badRequest("A request names its host as in node1:8080 or [fd00::1]:8080, and this one does not.")
    }
  }

  /// Leaves only a path and a query, in ASCII. A server must take `http://host/get` too, whose host counts instead of
  /// the field (RFC 9112, section 3.2.2), and `OPTIONS *`.
  private mutating func normalizeTarget(scheme: String) throws(Refusal) {
    guard head.method != .CONNECT, head.uri.utf8.allSatisfy({ $0 < 0x80 }) else { throw .noSuchPath }
    // No client should send a fragment, and it is not part of a name.
    if let fragment = head.uri.utf8.firstIndex(of: UInt8(ascii: "#")) { head.uri.removeSubrange(fragment...) }
    if head.uri.utf8.first == UInt8(ascii: "/") { return }
    if head.method == .OPTIONS, head.uri == "*" { return head.uri = "/" }
    guard head.uri.lowercased().hasPrefix(scheme) else { throw .noSuchPath }
    let rest = head.uri.dropFirst(scheme.count)
    let host = rest.prefix { !"/?".contains($0) }
    try Arrival.check(host: String(host), mayBeEmpty: false)
    head.headers.replaceOrAdd(name: "Host", value: String(host))
    head.uri = "/" + rest[host.endIndex...]
  }

  mutating func add(_ more: ByteBuffer) throws(Refusal) {
    guard (body?.readableBytes ?? 0) + more.readableBytes <= bodyLimit else { throw .bodyTooLong }
    body.setOrWriteImmutableBuffer(more)
  }
}

extension String {
  /// Whether this is the name of that field, which is given in small letters.
  func isField(_ name: String) -> Bool {
    utf8.count == name.utf8.count && utf8.elementsEqual(name.utf8) { $0 | 0x20 == $1 }
  }

  /// The text without the blanks that a field's value may have after it (RFC 9110, section 5.5).
  fileprivate var trimmed: String { String(dropLast(reversed().prefix { $0 == " " || $0 == "\t" }.count)) }
}
