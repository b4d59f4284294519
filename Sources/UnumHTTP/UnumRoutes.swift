// The HTTP interface as Hummingbird routes: who may ask what, and what every answer has. `UnumRoutes+Answers` has the
// answer of each route.

import HTTPTypes
public import Hummingbird
import Logging
import NIOConcurrencyHelpers
import NIOCore
public import Unum

/// A node's HTTP interface, to mount in a router of your own. ``UnumServer`` runs it on a port by itself.
///
/// Limits on connections and on the size of requests are then your server's business. If your context is a
/// `RemoteAddressRequestContext`, the routes can tell machines apart: they share the places of watchers fairly, and show
/// traces to their own machine.
public final class UnumRoutes: Sendable {
  /// Who may ask what.
  public struct Configuration: Sendable {
    /// The tokens that clients need. Without any, whoever reaches the routes may write.
    public var tokens: AccessTokens?
    /// Whether anybody may post a notify, even if there are tokens or keys. Anybody can then replace the value.
    public var opensNotify = false
    /// Host names that browsers may use, besides IP addresses, `localhost`, the node's name and that of its machine.
    public var allowedHosts: [String] = []
    /// Sites whose pages may read flags, `/get` and `/watch`, each as in `https://shop.example.com:8443`. They can never
    /// write.
    public var allowedOrigins: [String] = []
    /// Whether other machines, and requests that a proxy forwards, may ask for traces.
    public var showsTraces = false
    /// How many clients may wait at once, for a change or for copies. Each takes 35 KB, or up to 90 with a huge request.
    public var watchers = 1024
    /// How many connections one machine may keep when there is no room for others; nil for a sixteenth of all. A proxy
    /// counts as one machine.
    public var connectionsPerClient: Int?
    /// More series for `/metrics`.
    public var extraMetrics: @Sendable () -> [Metric] = { [] }

    /// Makes a configuration that needs these tokens, if any.
    public init(tokens: AccessTokens? = nil) { self.tokens = tokens }
  }

  let node: UnumNode
  let configuration: Configuration
  let counts = RequestCounts()
  let room: WaitingRoom
  let members = SharedMembers()
  private let browsers: BrowserRules
  private let access: NIOLockedValueBox<AccessRules>
  /// The value of `Unum-Cluster`.
  private let clusterName: String
  /// Where the server of these routes speaks TLS, if it does.
  let securePort = NIOLockedValueBox<UInt16?>(nil)
  private let date = NIOLockedValueBox((second: UInt64.zero, text: ""))

  /// Makes the routes of a node, which you run as a service of its own.
  public init(node: UnumNode, configuration: Configuration = Configuration()) {
    self.node = node
    self.configuration = configuration
    room = WaitingRoom(
      limit: configuration.watchers, share: configuration.connectionsPerClient ?? configuration.watchers / 16)
    browsers = BrowserRules(
      names: [node.configuration.name ?? "", Machine.hostName] + configuration.allowedHosts,
      origins: configuration.allowedOrigins)
    access = NIOLockedValueBox(AccessRules(tokens: configuration.tokens, opensNotify: configuration.opensNotify))
    clusterName = node.configuration.cluster.queryEncoded
  }

  /// Adds the routes to a router, or to a group with a prefix.
  /// - Parameters:
  ///   - router: where they go.
  ///   - routes: which of them; leave out those whose paths you use yourself. Members look for ``Route/notify`` at the
  ///     root of the port that the node's configuration names.
  public func add(to router: some RouterMethods, only routes: Set<Route> = Set(Route.allCases)) {
    // We take more methods than we allow, because the router's answer to any other is 404, and ours is 405.
    let methods = ["GET", "HEAD", "POST", "PUT", "DELETE", "PATCH", "OPTIONS", "TRACE", "QUERY"].compactMap(
      HTTPRequest.Method.init(rawValue:))
    for route in routes {
      for path in route.takesArguments ? [route.path, route.path + "/**"] : [route.path] {
        for method in methods {
          router.on(RouterPath(path), method: method) { [self] request, context in
            let client = UnumRoutes.client(of: request, context)
            return await respond(to: Call(route, request, arguments: context.parameters.getCatchAll(), client: client))
          }
        }
      }
    }
  }

  /// Switches to these tokens at once, even on open connections. Clients that wait for a change have to ask again.
  public func replaceTokens(with tokens: AccessTokens?) {
    let new = AccessRules(tokens: tokens, opensNotify: configuration.opensNotify)
    let old = access.withLockedValue { rules in
      defer { rules = new }
      return rules
    }
    guard new != old else { return }
    room.dismissReaders()
    let opened = new.rights().subtracting(old.rights())
    guard !opened.isEmpty else { return }
    node.logger.warning(
      "The new tokens open this node: anybody may \(opened.contains(.write) ? "write" : "read") now, which needed a token before"
    )
  }

  private static func client(of request: Request, _ context: some RequestContext) -> Client {
    if let context = context as? any ClientContext { return context.client }
    let address = (context as? any RemoteAddressRequestContext)?.remoteAddress.flatMap { Address($0) }
    return Client(address: address, inbound: InboundWatch(request))
  }

  private func respond(to call: Call) async -> Response {
    let began = Instant.sinceBoot
    var reply: Reply
    do throws(Refusal) {
      reply = try await admit(call)
    } catch {
      reply = refused(error, call.format)
    }
    reply.fields += browsers.grants(for: call)
    if let inbound = call.client.inbound { reply.fields += inbound.fields(for: reply) }
    let hasWaited = reply.stream != nil || call["wait"] != nil || call.request.headers.contains(.prefer)
    finish(&reply, of: call.route, after: hasWaited ? nil : .sinceBoot - began)
    guard call.request.method == .head else { return reply.response }
    reply.stream = nil
    return reply.response.createHeadResponse()
  }

  /// Checks what is the same for all routes, and then answers.
  private func admit(_ call: Call) async throws(Refusal) -> Reply {
    try call.checkCluster(node.configuration.cluster)
    try call.checkEncryption()
    let (method, methods) = (call.request.method, call.route.methods(hasArguments: !call.arguments.isEmpty))
    let allowed = methods.map(\.rawValue).joined(separator: ", ")
    guard methods.contains(method) else {
      var refusal = Refusal(
        .methodNotAllowed, "method_not_allowed", "\(method) is not a method of \(call.route.path); it takes \(allowed)."
      )
      if call.route == .set, method == .get { refusal.sentence = call.noValue.sentence }
      refusal.fields = [(.allow, allowed)]
      throw refusal
    }
    try browsers.check(call)
    guard method != .options else {
      var reply = Reply()
      reply.fields.append((.allow, allowed))
      return reply
    }
    // The page asks for the token.
    if call.wantsPage, !rights(of: call).contains(.read) { return PageText.lockedPage }
    try authorize(call)
    try call.checkParameters()
    return try await answer(call)
  }
}

// MARK: What the routes and the fast path share

extension UnumRoutes {
  /// What a client may do.
  /// - Parameter authorization: the values of its Authorization fields.
  func rights(_ authorization: [String], isSealed: Bool = false) -> AccessRights {
    access.withLockedValue { $0 }.rights(authorization, isSealed: isSealed)
  }

  func rights(of call: Call) -> AccessRights {
    rights(call.request.headers[values: .authorization], isSealed: node.signatures?.areRequired == true)
  }

  /// Who writes, for the history.
  func writer(_ client: Client, _ authorization: [String]) -> History.Client {
    let name = authorization.isEmpty ? nil : access.withLockedValue { $0 }.nameOfToken(in: authorization)
    return (client.address, name)
  }

  func writer(of call: Call) -> History.Client { writer(call.client, call.request.headers[values: .authorization]) }

  /// Whether a client may post this notify. One that a member has signed needs no token.
  func mayNotify(_ notify: Call.Notify, authorization: [String], signature: String?) -> Bool {
    if rights(authorization, isSealed: node.signatures?.areRequired == true).contains(.notify) { return true }
    guard let signature else { return false }
    return node.signatures?.accept(signature, for: notify.stamp, notify.lineage, by: notify.notifier) == true
  }

  /// Refuses a client that lacks the route's rights.
  func authorize(_ call: Call) throws(Refusal) {
    guard !rights(of: call).contains(call.route.needed) else { return }
    if call.route == .notify, let notify = try? call.notify(),
      mayNotify(notify, authorization: [], signature: call.request.headers[.unumSignature])
    {
      return
    }
    throw access.withLockedValue { $0 }
      .refusal(for: call.route.needed, call.request.headers[values: .authorization], hasKeys: node.signatures != nil)
  }

  /// The answer to a read. Caches may keep it, but must revalidate it before each use.
  func value(_ stamp: Stamp, _ format: Format) -> Reply {
    tagged(Reply(format, caching: "no-cache", text: String(stamp.value), json: stamp), with: stamp)
  }

  /// The answer to a write.
  func written(_ result: UnumNode.OperationResult, _ format: Format) -> Reply {
    switch result {
    case .success(let stamp): tagged(Reply(format, text: String(stamp.value), json: stamp), with: stamp)
    case .failure(let failure): refused(Refusal(failure), format)
    }
  }

  /// An error, with the ETag of the present stamp if that is the reason.
  func refused(_ refusal: Refusal, _ format: Format) -> Reply {
    refusal.current == nil ? Reply(refusal, format) : tagged(Reply(refusal, format), with: refusal.current)
  }

  /// Names the stamp that an answer is about, if there is one, and its cluster.
  func tagged(_ reply: consuming Reply, with stamp: Stamp?) -> Reply {
    if let stamp { reply.fields.append((.eTag, "\"" + stamp.text + "\"")) }
    reply.fields.append((.unumCluster, clusterName))
    return reply
  }

  /// Adds the fields that every answer has, and counts it.
  /// - Parameter time: since the request was complete; nil if the client asked to wait.
  func finish(_ reply: inout Reply, of route: Route?, after time: Duration?) {
    reply.fields.append((.unumState, node.stateWord))
    // RFC 9110 (section 6.6.1) requires the date. The other two keep browsers from taking an answer for a script, and
    // from giving it to a page of another site.
    reply.fields.append((.date, today))
    reply.fields.append((.xContentTypeOptions, "nosniff"))
    reply.fields.append((.crossOriginResourcePolicy, "same-origin"))
    counts.count(route, status: reply.status.code, after: time)
  }

  /// The value of `Date`, made once a second.
  private var today: String {
    let now = Now.timeOfDay
    return date.withLockedValue { date in
      if date.second != now / 1_000_000 { date = (now / 1_000_000, Timestamp.http(microseconds: now)) }
      return date.text
    }
  }
}
