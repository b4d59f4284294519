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
  let began = Instant.sinceBoot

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
    arguments = argumentCount == 0 ? [] : target.segments.suffix(argumentCount).map(RequestTarget.decoded)
    format = ResponseFormat(of: target, fields)
  }

  var isHead: Bool { method == .HEAD }
  var isWrite: Bool { specification.effect == .writes }
  private var parameters: [(name: String, value: String)] { target.parameters }

  /// The path under which an application has mounted the routes; empty at the root.
  var prefix: String {
    target.segments.dropLast(specification.segments.count + arguments.count).map { "/" + $0 }.joined()
  }

  subscript(name: String) -> String? { parameters.first { $0.name == name }?.value }

  /// Whether the client is on the node's machine, and is not a proxy that says that it forwards the request.
  var isFromThisMachine: Bool {
    let isForwarded = fields.all.contains { name, _ in
      ["forwarded", "via", "x-real-ip"].contains { name.matches($0) } || name.matches("x-forwarded-", asPrefix: true)
    }
    return client.isLocal && !isForwarded
  }

  /// Whether the client wants the page: every browser accepts `text/html` when it opens an address.
  var wantsPage: Bool {
    route == .summary && self["format"] == nil && ResponseFormat.names(["text/html"], in: fields["accept"])
  }

  /// Refuses a request that is meant for another cluster. This comes before any check of tokens, because a notifier
  /// takes 401 as a sign that its member is alive. So anybody may get the error, which therefore omits our name.
  func checkCluster(_ cluster: String) throws(RouteError) {
    // Compare bytes, as the cluster's hash in a datagram does.
    guard let other = parameters.first(where: { $0.name == "cluster" && !$0.value.utf8.elementsEqual(cluster.utf8) })
    else { return }
    throw RouteError(
      .conflict, "other_cluster",
      "Nothing was done: this node does not belong to the cluster \(quoted(other.value)); check the address.")
  }

  /// Refuses a token sent in cleartext, whether it is valid or not.
  func checkEncryption() throws(RouteError) {
    guard client.avoidsTLS else { return }
    guard fields.values("authorization").allSatisfy({ AccessRules.token(in: $0) == nil }) else { throw .tokenInClear }
  }

  func checkMethod() throws(RouteError) {
    if specification.methods(hasArguments: !arguments.isEmpty).contains(method) || method == .OPTIONS { return }
    let detail =
      route == .set && method == .GET
      ? noValue.detail : "\(method.rawValue) is not a method of \(specification.path); it takes \(allowedMethods)."
    var problem = RouteError(.methodNotAllowed, "method_not_allowed", detail)
    problem.fields = ["Allow": allowedMethods]
    throw problem
  }

  var allowedMethods: String {
    (specification.methods(hasArguments: !arguments.isEmpty) + [.OPTIONS]).map(\.rawValue).joined(separator: ", ")
  }

  /// Refuses unknown and repeated parameters, so that a typo cannot drop a guarantee that the client asked for.
  func checkParameters() throws(RouteError) {
    try refuseParametersInBody()
    guard !parameters.isEmpty, !specification.ignoresOtherParameters else { return }
    for (index, (name, _)) in parameters.enumerated() {
      guard specification.parameters.contains(name) else {
        // A long name may be a token that somebody put in the wrong place.
        let shown = name.utf8.count < AccessToken.shortest ? "parameter \(quoted(name))" : "such parameter"
        let known = specification.parameters.joined(separator: ", ")
        throw RouteError(
          .badRequest, "unknown_parameter",
          "Nothing was done: \(specification.path) has no \(shown); it takes \(known).")
      }
      guard !parameters[..<index].contains(where: { $0.name == name }) else {
        throw .badRequest("Nothing was done: \(name)= is given more than once.")
      }
    }
    _ = try parameter("format", is: "json or text", ResponseFormat.init(rawValue:))
  }

  /// Refuses a parameter in the body, where it would be ignored: `curl -d for=30m` would make a write that never ends.
  /// Other bodies, such as those of webhooks, are allowed. The large context of a flag is not searched.
  private func refuseParametersInBody() throws(RouteError) {
    guard let bytes = body?.readableBytesView, bytes.count <= HTTPLimits.body,
      let name = FormBody.fieldNames(in: bytes, fields: fields).first(where: { specification.parameters.contains($0) })
    else { return }
    throw .badRequest("Nothing was done: \(name)= belongs in the query, after a ? in the address, and not in the body.")
  }

  /// Parses a parameter with `read`; nil if it is absent. `expected` describes a valid value, for the error.
  func parameter<Value>(_ name: String, is expected: @autoclosure () -> String, _ read: (String) -> Value?)
    throws(RouteError) -> Value?
  {
    guard let text = self[name] else { return nil }
    guard let value = read(text) else {
      throw .badRequest("Nothing was done: \(name)= is \(expected()), and \(quoted(text)) is not.")
    }
    return value
  }

  func stamp(_ name: String) throws(RouteError) -> Stamp? {
    try parameter(name, is: "<generation>.<value>, as in the ETag of an answer") { Stamp(text: $0) }
  }

  func time(_ name: String, in range: ClosedRange<Duration>) throws(RouteError) -> Duration? {
    try parameter(name, is: "\(range.inWords), as in 1500ms, 30s or 1.5m") { Duration(text: $0, in: range) }
  }

  /// Parses a switch. Its name alone turns it on.
  func isOn(_ name: String) throws(RouteError) -> Bool {
    try parameter(name, is: "true, false or empty") { $0.isEmpty ? true : Bool(switchText: $0) } ?? false
  }

  func quoted(_ text: String) -> String { "\"\(UntrustedText.visible(text))\"" }
}
