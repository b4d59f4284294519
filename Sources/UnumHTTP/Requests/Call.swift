// One request, and the ways to read a value from it. Each way has its sentence for a value that is wrong.

import HTTPTypes
import Hummingbird
import HummingbirdCore
import Unum

/// A request that the router has matched.
struct Call: Sendable {
  let route: Route
  let request: Request
  /// The segments of the path after the route's name, decoded.
  let arguments: [String]
  let client: Client
  let format: Format
  private let parameters: [(name: String, value: String)]

  init(_ route: Route, _ request: Request, arguments: [Substring], client: Client) {
    (self.route, self.request, self.client) = (route, request, client)
    self.arguments = arguments.map { Call.decoded(String($0)) }
    // Forms, and most clients' libraries, write a space as a plus.
    let uri =
      request.uri.string.utf8.contains(UInt8(ascii: "+"))
      ? URI(request.uri.string.replacing("+", with: "%20")) : request.uri
    parameters = uri.queryParameters.map { (Call.decoded(String($0.key)), String($0.value)) }
      // Scripts add names that begin with `_` to get around caches.
      .filter { name, value in !name.hasPrefix("_") && !(name.isEmpty && value.isEmpty) }
    let named = parameters.first { $0.name == "format" }.flatMap { Format(rawValue: $0.value) }
    format = named ?? Format(accept: request.headers[.accept])
  }

  /// Undoes percent-encoding, which Hummingbird does only for the values of parameters.
  private static func decoded(_ text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "%")), !text.contains("&") else { return text }
    return URI("/?_=" + text).queryParameters["_"].map(String.init) ?? text
  }

  /// The parameter with this name.
  subscript(name: String) -> String? { parameters.first { $0.name == name }?.value }

  /// Whether the client wants the page: every browser accepts `text/html` when it opens an address.
  var wantsPage: Bool {
    route == .summary && self["format"] == nil && Format.names(["text/html"], in: request.headers[.accept])
  }

  /// Refuses a request that is meant for another cluster. This comes before any check of tokens, because a notifier
  /// takes 401 as a sign that its member is alive. So anybody may get the error, and it does not say what our name is.
  func checkCluster(_ cluster: String) throws(Refusal) {
    // This compares bytes, as the hash in a datagram does.
    guard let other = parameters.first(where: { $0.name == "cluster" && !$0.value.utf8.elementsEqual(cluster.utf8) })
    else { return }
    throw Refusal(
      .conflict, "other_cluster",
      "Nothing was done: this node does not belong to the cluster \(quoted(other.value)); check the address.")
  }

  /// Refuses a token that others could read on its way, whether it is valid or not.
  func checkEncryption() throws(Refusal) {
    guard client.avoidsTLS else { return }
    let fields = request.headers[values: .authorization]
    guard fields.allSatisfy({ AccessRules.token(in: $0) == nil }) else { throw .tokenInClear }
  }

  /// Refuses what would otherwise be dropped in silence: a request may ask for a guarantee, and a typing error must not
  /// take that away.
  func checkParameters() throws(Refusal) {
    guard let own = route.parameters else { return }
    var seen: Set<String> = []
    for (name, _) in parameters {
      guard own.contains(name) || name == "format" || name == "cluster" else {
        // A long name may be a token that somebody put in the wrong place.
        let shown = name.utf8.count < AccessToken.shortest ? "parameter \(quoted(name))" : "such parameter"
        let known = (own + ["format", "cluster"]).joined(separator: ", ")
        throw Refusal(
          .badRequest, "unknown_parameter", "Nothing was done: \(route.path) has no \(shown); it takes \(known).")
      }
      guard seen.insert(name).inserted else { throw .badRequest("Nothing was done: \(name)= is given more than once.") }
    }
    _ = try parameter("format", is: "json or text", Format.init)
  }

  /// A parameter as `read` understands it; nil if it is not there.
  /// - Parameter expected: what it should be, in words.
  func parameter<Value>(_ name: String, is expected: String, _ read: (String) -> Value?) throws(Refusal) -> Value? {
    guard let text = self[name] else { return nil }
    guard let value = read(text) else {
      throw .badRequest("Nothing was done: \(name)= is \(expected), and \(quoted(text)) is not.")
    }
    return value
  }

  /// A stamp that the client knows.
  func stamp(_ name: String) throws(Refusal) -> Stamp? {
    try parameter(name, is: "<generation>.<value>, as in the ETag of an answer") { Stamp(text: $0) }
  }

  func time(_ name: String, longest: Duration = WaitTime.longest) throws(Refusal) -> Duration? {
    try parameter(name, is: "a whole number of s, ms or m, at most \(longest.inWords), as in 30s or 1500ms") {
      WaitTime.parse($0, longest: longest)
    }
  }

  private func quoted(_ text: String) -> String { "\"\(ForeignText.visible(text))\"" }
}

// MARK: Writes

extension Call {
  /// What a member, or anybody else, tells this node.
  typealias Notify = (stamp: Stamp, lineage: Lineage, notifier: String)

  private static let integer = "an integer from \(Int64.min) to \(Int64.max)"

  /// The value to write or to add, from the path, or else from the body.
  func value() async throws(Refusal) -> Int64 {
    let text = arguments.isEmpty ? try await body() : arguments.joined(separator: "/")
    guard !text.isEmpty else { throw noValue }
    guard let value = Int64(text) else {
      throw .badRequest("A value is \(Call.integer), as in \(route.path)/5, and \(quoted(text)) is not.")
    }
    return value
  }

  var noValue: Refusal {
    .badRequest(
      "Nothing was written, because there is no value: give one as in \(route.path)/5, or as the body of POST "
        + "\(route.path).")
  }

  /// The body without the whitespace that files and shells add. A value has twenty characters at most.
  private func body() async throws(Refusal) -> String {
    guard let body = try? await request.body.collect(upTo: ForeignText.shown) else {
      throw .badRequest("Nothing was written: a value is \(Call.integer), and the body is longer than that.")
    }
    return String(buffer: body).split(whereSeparator: \.isWhitespace).joined(separator: " ")
  }

  /// How many members must hold a write before it is answered; nil for none.
  func copies() throws(Refusal) -> CopyGoal? {
    try parameter("wait", is: "majority, all or a number of members") { text -> CopyGoal? in
      text == "majority"
        ? .majority : text == "all" ? .all : Int(text).flatMap { $0 > 0 && text.first != "+" ? .count($0) : nil }
    }
  }

  func notify() throws(Refusal) -> Notify {
    guard arguments.count == 2 else {
      throw .badRequest("A notify is /notify/<value>/<generation>?notifier=<name>, with exactly these two numbers.")
    }
    guard let value = Int64(arguments[0]) else {
      throw .badRequest("A value is \(Call.integer), and \(quoted(arguments[0])) is not.")
    }
    guard let generation = UInt64(arguments[1]) else {
      throw .badRequest("A generation is an integer from 0 to \(UInt64.max), and \(quoted(arguments[1])) is not.")
    }
    guard self["wait"] == nil else {
      throw .badRequest("A notify waits for no copies: leave wait= out, or write with /set.")
    }
    // People and the original program send no lineage.
    let lineage = try parameter("lineage", is: "32 hexadecimal digits") { Lineage(text: $0) } ?? .unknown
    // We cut a long name instead of refusing it: a name is no reason to lose the value that comes with it.
    let notifier = ForeignText.prefix(self["notifier"] ?? "", bytes: Wire.maximumName)
    return (Stamp(generation: generation, value: value), lineage, notifier)
  }
}
