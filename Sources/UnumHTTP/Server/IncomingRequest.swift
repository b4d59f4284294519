import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum

/// A request between NIO's decoder and the routes: its head, and the part of its body that has arrived.
final class IncomingRequest {
  let method: HTTPMethod
  let target: RequestTarget
  let route: Route?
  let fields: RequestFields
  /// How many segments of the path follow the route's own.
  let argumentCount: Int
  let summary: RequestSummary
  private(set) var body: ByteBuffer?

  /// Validates the head with the checks that the decoder leaves to a server.
  /// - Parameter knownHost: the last host that a request named, which need not be checked again.
  init(_ head: HTTPRequestHead, isSecure: Bool, knownHost: inout String) throws(RouteError) {
    guard head.version.major == 1 else { throw .otherProtocol }
    guard head.uri.utf8.count <= HTTPLimits.maximumTargetSize else { throw .targetTooLong }
    method = head.method
    let isHTTP10 = head.version.minor == 0
    var fields = RequestFields(head.headers)
    // Several Host fields are joined by commas, so they never equal `knownHost`, and are always checked.
    if fields.host != knownHost { knownHost = try IncomingRequest.validatedHost(in: fields, isHTTP10: isHTTP10) }
    let expect = fields["expect"]
    if let expect, !expect.matches("100-continue") {
      throw RouteError(.expectationFailed, "the only Expect that is supported is 100-continue")
    }
    // Beside Upgrade, the decoder does not check the coding, and would take such a body for the next request.
    if fields["upgrade"] != nil, fields["transfer-encoding"]?.matches("chunked") == false {
      throw .badRequest("the only Transfer-Encoding that is supported is chunked")
    }
    let isLast = IncomingRequest.endsConnection(head, fields, isHTTP10: isHTTP10)
    target = RequestTarget(try IncomingRequest.pathAndQuery(of: head, isSecure: isSecure, &fields))
    route = Route(matching: target.segments)
    self.fields = fields
    let specification = route?.specification
    let routeSegmentCount = specification?.segments.count ?? 0
    argumentCount = target.segments.count - routeSegmentCount
    summary = RequestSummary(
      isHead: head.method == .HEAD,
      isWrite: specification?.effect == .writes,
      isHTTP10: isHTTP10,
      isLast: isLast,
      awaitsContinue: expect != nil && !isHTTP10,
      bodyLength: IncomingRequest.contentLength(in: fields),
      bodyLimit: specification?.bodyLimit ?? HTTPLimits.maximumBodySize)
    guard summary.bodyLength <= summary.bodyLimit else { throw .bodyTooLong }
  }

  private static func endsConnection(_ head: HTTPRequestHead, _ fields: RequestFields, isHTTP10: Bool) -> Bool {
    // HTTP/1.1 keeps the connection by default, so the usual request skips the search in `isKeepAlive`.
    if !isHTTP10, fields["connection"] == nil { return false }
    return !head.isKeepAlive
  }

  /// The declared length of the body; 0 if there is none, and `Int.max` if it is too large to parse.
  private static func contentLength(in fields: RequestFields) -> Int {
    guard let text = fields["content-length"] else { return 0 }
    return Int(text) ?? .max
  }

  private static func validatedHost(in fields: RequestFields, isHTTP10: Bool) throws(RouteError) -> String {
    let hosts = fields.values("host")
    if isHTTP10, hosts.isEmpty { return "" }
    // With several hosts, or none in HTTP/1.1, the target is ambiguous (RFC 9112, section 3.2).
    guard hosts.count == 1 else {
      throw .badRequest("the request has \(hosts.count) Host fields", remedy: "Send exactly one")
    }
    // Some probes send an empty Host, which is valid (RFC 9110, section 7.2).
    guard let host = hosts.first, !host.isEmpty else { return "" }
    return try checked(host: host)
  }

  /// Validates a host. The error does not quote the text, which may contain a secret, as in `token@node1`.
  private static func checked(host: String) throws(RouteError) -> String {
    guard Authority(host) != nil else {
      throw .badRequest("invalid host in the request", remedy: "Expected one such as node1:8080 or [fd00::1]:8080")
    }
    return host
  }

  /// Reduces the target to a path and a query, in ASCII. A server must also accept `OPTIONS *`, and a whole URL such as
  /// `http://host/get`. The URL's host then replaces Host in `fields` (RFC 9112, section 3.2.2).
  private static func pathAndQuery(of head: HTTPRequestHead, isSecure: Bool, _ fields: inout RequestFields)
    throws(RouteError)
    -> String
  {
    var target = head.uri
    if case .CONNECT = head.method { throw .noSuchPath }
    let isASCII = target.withUTF8 { bytes in unsafe bytes.allSatisfy { $0.isASCII } }
    guard isASCII else { throw .noSuchPath }
    // This byte scan spares the usual request the slower search for an index.
    let hasFragment = target.withUTF8 { bytes in unsafe bytes.contains(UInt8(ascii: "#")) }
    // No client should send a fragment, and it is not part of the path or the query.
    if hasFragment, let fragment = target.utf8.firstIndex(of: UInt8(ascii: "#")) { target.removeSubrange(fragment...) }
    if target.utf8.first == UInt8(ascii: "/") { return target }
    if head.method == .OPTIONS, target == "*" { return "/" }
    let scheme = isSecure ? "https://" : "http://"
    guard target.lowercased().hasPrefix(scheme) else { throw .noSuchPath }
    let rest = target.dropFirst(scheme.count)
    let authority = rest.prefix { !"/?".contains($0) }
    var headers = head.headers
    headers.replaceOrAdd(name: "Host", value: try checked(host: String(authority)))
    fields = RequestFields(headers)
    return "/" + rest[authority.endIndex...]
  }

  func add(_ more: ByteBuffer) throws(RouteError) {
    let receivedSize = body?.readableBytes ?? 0
    guard receivedSize + more.readableBytes <= summary.bodyLimit else { throw .bodyTooLong }
    body.setOrWriteImmutableBuffer(more)
  }
}
