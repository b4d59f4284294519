import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum
import UnumCore
import UnumText

/// A complete request, with the checks common to all routes and the parsers for its parameters.
final class RouteRequest: Sendable {
  let route: Route
  let specification: RouteSpecification
  let method: HTTPMethod
  let target: RequestTarget
  /// The segments of the path after the route's own, decoded.
  let arguments: [String]
  let fields: RequestFields
  let body: ByteBuffer?
  let client: Client
  let format: ResponseFormat
  private let receivedAt = Instant.sinceBoot

  init(
    _ route: Route, _ method: HTTPMethod, _ target: RequestTarget, argumentCount: Int, fields: RequestFields,
    body: ByteBuffer?, client: Client
  ) {
    self.route = route
    specification = route.specification
    self.method = method
    self.target = target
    self.fields = fields
    self.body = body
    self.client = client
    arguments = argumentCount == 0 ? [] : target.segments.suffix(argumentCount).map(\.percentDecoded)
    format = ResponseFormat(of: target, fields, isError: false)
  }

  var errorFormat: ResponseFormat { ResponseFormat(of: target, fields, isError: true) }
  var isHead: Bool { method == .HEAD }
  var isWrite: Bool { specification.effect == .writes }
  var bodySize: Int { body?.readableBytes ?? 0 }
  /// The time since the routes got the request.
  var age: Duration { Instant.sinceBoot - receivedAt }
  private var parameters: [(name: String, value: String)] { target.parameters }

  /// The path under which an application has mounted the routes; empty at the root.
  var prefix: String {
    let routeSegmentCount = specification.segments.count + arguments.count
    return target.segments.dropLast(routeSegmentCount).map { "/" + $0 }.joined()
  }

  /// The value of a query parameter.
  subscript(name: String) -> String? { parameters.first { $0.name == name }?.value }

  /// Whether the client is on the node's machine, and no header shows that a proxy has forwarded the request.
  var isFromThisMachine: Bool {
    let isForwarded = fields.all.contains { name, _ in Self.isProxyField(name) }
    return client.isLocal && !isForwarded
  }

  private static func isProxyField(_ name: String) -> Bool {
    if name.matches("x-forwarded-", asPrefix: true) { return true }
    return ["forwarded", "via", "x-real-ip"].contains { name.matches($0) }
  }

  /// Whether If-None-Match names this stamp, by the weak comparison of RFC 9110 (section 8.8.3.2).
  func hasCachedCopy(of stamp: Stamp) -> Bool {
    guard let list = fields["if-none-match"] else { return false }
    // Our own tags contain no commas.
    let tags = list.split { $0 == "," || $0.isWhitespace }
    return tags.contains { tag in tag == "*" || Stamp(text: String(tag)) == stamp }
  }

  /// Whether the client wants the page: every browser accepts `text/html` when it opens an address.
  var wantsPage: Bool {
    guard route == .summary, self["format"] == nil else { return false }
    return AcceptField(fields["accept"] ?? "").names("text/html")
  }

  /// Refuses a request that is meant for another cluster.
  ///
  /// The check comes before any check of tokens. The sender of a notify takes a 401 as a sign that the member it meant
  /// to reach is alive, so a node of another cluster must never respond with 401.
  func checkCluster(_ cluster: String) throws(RouteError) {
    // Compare bytes, as the hash of the cluster's name in a datagram does. `==` would ignore differences in Unicode
    // normalisation.
    let mismatch = parameters.first { name, value in name == "cluster" && !value.utf8.elementsEqual(cluster.utf8) }
    guard let mismatch else { return }
    throw RouteError(
      .otherCluster, "this node does not belong to the cluster \(quoted(mismatch.value))", remedy: "Check the address")
  }

  /// Refuses a token sent in cleartext, whether it is valid or not.
  func refuseCleartextToken() throws(RouteError) {
    guard client.avoidsTLS else { return }
    let hasToken = fields.values("authorization").contains { AccessRules.token(in: $0) != nil }
    if hasToken { throw .tokenInClear }
  }

  func checkMethod() throws(RouteError) {
    if routeMethods.contains(method) || method == .OPTIONS { return }
    let cause = "\(method.rawValue) is not allowed at \(specification.path); it takes \(allowedMethods)"
    // `GET /set/5` is allowed, so the mistake in `GET /set` is the missing value.
    let lacksValue = route == .set && method == .GET
    var problem = lacksValue ? missingValueError(.methodNotAllowed) : RouteError(.methodNotAllowed, cause)
    problem.fields = ["Allow": allowedMethods]
    throw problem
  }

  private var routeMethods: [HTTPMethod] { specification.methods(hasArguments: !arguments.isEmpty) }

  /// The value of the Allow field.
  var allowedMethods: String {
    (routeMethods + [.OPTIONS]).map(\.rawValue).joined(separator: ", ")
  }

  /// Refuses unknown and repeated parameters, so that a typo cannot drop a guarantee that the client asked for.
  func checkParameters() throws(RouteError) {
    try refuseParametersInBody()
    guard !parameters.isEmpty, !specification.ignoresOtherParameters else { return }
    for (index, (name, _)) in parameters.enumerated() {
      guard specification.parameters.contains(name) else {
        throw unknownParameterError(name)
      }
      let isRepeated = parameters[..<index].contains { $0.name == name }
      if isRepeated {
        throw .badRequest("\(name)= is given more than once")
      }
    }
    // Only validate: `init` has read the format already, but ignores an invalid one.
    _ = try parameter("format", is: "json or text", ResponseFormat.init(rawValue:))
  }

  private func unknownParameterError(_ name: String) -> RouteError {
    // A long name may be a token that somebody put in the wrong place.
    let mayBeToken = name.utf8.count >= AccessToken.minimumLength
    let subject = mayBeToken ? "such parameter" : "parameter \(quoted(name))"
    let validNames = specification.parameters.joined(separator: ", ")
    return RouteError(.unknownParameter, "\(specification.path) has no \(subject); it takes \(validNames)")
  }

  /// Refuses a parameter in the body, where it would be ignored: `curl -d for=30m` would make a permanent write instead
  /// of a timed one. So would the same in JSON. Other bodies, such as those of webhooks, are allowed.
  private func refuseParametersInBody() throws(RouteError) {
    guard let bytes = body?.readableBytesView else { return }
    var name = FormBody.fieldNames(in: bytes, fields: fields).first { specification.parameters.contains($0) }
    if name == nil, isWrite { name = JSONBody.writeParameter(in: bytes) }
    guard let name else { return }
    throw .badRequest("\(name)= belongs in the query, after a ? in the address, and not in the body")
  }

  /// Parses a parameter with `read`; nil if it is absent. `expected` describes a valid value, for the error.
  func parameter<Value>(_ name: String, is expected: @autoclosure () -> String, _ read: (String) -> Value?)
    throws(RouteError) -> Value?
  {
    guard let text = self[name] else { return nil }
    guard let value = read(text) else {
      throw .badRequest("invalid \(name)=\(quoted(text))", remedy: "Expected \(expected())")
    }
    return value
  }

  /// Parses a header as `parameter` does a parameter.
  func header<Value>(_ name: String, is expected: String, _ read: (String) -> Value?) throws(RouteError) -> Value? {
    guard let text = fields[name] else { return nil }
    guard let value = read(text) else {
      throw .badRequest("invalid header \(name): \(quoted(text))", remedy: "Expected \(expected)")
    }
    return value
  }

  func stamp(_ name: String) throws(RouteError) -> Stamp? {
    try parameter(name, is: "<generation>.<value>, as in the ETag of a response") { Stamp(text: $0) }
  }

  func duration(_ name: String, allowed range: ClosedRange<Duration>) throws(RouteError) -> Duration? {
    try parameter(name, is: "\(range.formatted), as in 1500ms, 30s or 1.5m") { Duration(text: $0, in: range) }
  }

  /// Parses a switch. Its name alone turns it on.
  func isOn(_ name: String) throws(RouteError) -> Bool {
    let setting = try parameter(name, is: "true, false or empty") { text -> Bool? in
      if text.isEmpty { return true }
      return Bool(switchText: text)
    }
    return setting ?? false
  }

  func quoted(_ text: String) -> String { "\"\(UntrustedText.visible(text))\"" }
}
