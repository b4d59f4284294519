// Answers plain reads and writes, and notifies that bring no news, on the event loop: `GET /get`, also with
// `?linearizable`, and `/set/<n>` and `/add/<n>`, also with If-Match.
//
// Hummingbird carries each request to a task and back, which costs six times as much as these do themselves. Reads and
// writes are nearly all that a busy node is asked, and notifies are all that an idle one is. The answers come from the
// same functions as those of the routes. A request is plain only if we know every one of its fields to be harmless, so
// a field that gets a meaning next year takes the usual way.

import HTTPTypes
import HummingbirdCore
import NIOCore
import NIOHTTP1
import Unum

/// The short way of one server. Used only on its loop.
final class FastPath {
  enum Command {
    case get
    case operation(AgreedOperation, authorization: [String])
    case notify(Call.Notify)
  }

  private let routes: UnumRoutes
  /// The last answer to `GET /get`, with all that it depends on. It is made for the first client that asks, and not
  /// when the stamp arrives: of a thousand writes a second, most are never read here.
  private var prepared: (stamp: Stamp, serving: Readiness?, second: UInt64, bytes: ByteBuffer)?

  /// Fields that never change an answer here: what clients and proxies say about themselves.
  private static let harmless = [
    "host", "accept-encoding", "connection", "content-length", "x-forwarded-for", "x-forwarded-proto",
    "x-forwarded-host", "x-real-ip",
  ]

  init(_ routes: UnumRoutes) { self.routes = routes }

  /// What a request asks for, if it is plain and the client may do that; otherwise nil.
  func command(of request: Arrival, from client: Client) -> Command? {
    guard request.head.version == .http1_1, !request.isLast, request.body == nil,
      let command = command(of: request.head)
    else { return nil }
    var (authorization, signatures, tags): ([String], [String], [String]) = ([], [], [])
    for (name, value) in request.head.headers {
      if name.isField("authorization") {
        if client.avoidsTLS { return nil }
        authorization.append(value)
      } else if name.isField("unum-signature") {
        signatures.append(value)
      } else if name.isField("if-match") {
        tags.append(value)
      } else if name.isField("user-agent") {
        if BrowserFields.isBrowser(named: value) { return nil }
      } else if name.isField("accept") {
        if value != "*/*" { return nil }
      } else if !FastPath.harmless.contains(where: name.isField) {
        return nil
      }
    }
    switch command {
    case .get: return routes.rights(authorization).contains(Route.get.needed) ? command : nil
    case .notify(let notify):
      return routes.mayNotify(notify, authorization: authorization, signature: signatures.first) ? command : nil
    case .operation(let operation, _): return self.command(for: operation, ifMatch: tags, authorization)
    }
  }

  private func command(for operation: AgreedOperation, ifMatch tags: [String], _ authorization: [String]) -> Command? {
    // An operation at a node that has not begun has to wait for that.
    guard routes.rights(authorization).contains(operation.route.needed), routes.node.hasBegun else { return nil }
    guard !tags.isEmpty else { return .operation(operation, authorization: authorization) }
    guard operation.route.isWrite, routes.node.hasVoters else { return nil }
    return try? .operation(
      AgreedOperation(operation.change, if: Call.condition(in: tags)), authorization: authorization)
  }

  private func command(of head: HTTPRequestHead) -> Command? {
    if head.method == .GET, head.uri == "/get" { return .get }
    if head.method == .POST, head.uri.utf8.starts(with: "/notify/".utf8) { return notify(head.uri).map { .notify($0) } }
    return change(of: head).map { .operation(AgreedOperation($0), authorization: []) }
  }

  private func change(of head: HTTPRequestHead) -> AgreedOperation.Change? {
    func number(after path: String) -> Int64? {
      guard head.uri.utf8.starts(with: path.utf8) else { return nil }
      return String(head.uri.utf8.dropFirst(path.utf8.count)).flatMap { Int64($0) }
    }
    if head.method == .GET || head.method == .POST, let value = number(after: "/set/") { return .set(value) }
    if head.method == .POST, let amount = number(after: "/add/") { return .add(amount) }
    return head.method == .GET && head.uri == "/get?linearizable" ? .read : nil
  }

  /// A notify for our cluster of the stamp that we hold, which no node refuses.
  private func notify(_ target: String) -> Call.Notify? {
    let head = HTTPRequest(method: .post, scheme: nil, authority: nil, path: target)
    let request = Request(head: head, body: RequestBody(buffer: ByteBuffer()))
    let arguments = Array(request.uri.path.split(separator: "/").dropFirst())
    let call = Call(.notify, request, arguments: arguments, client: Client(address: nil))
    guard (try? call.checkCluster(routes.node.configuration.cluster)) != nil, let notify = try? call.notify(),
      routes.node.hasBegun, notify.stamp == routes.node.current
    else { return nil }
    return notify
  }

  /// Passes a notify on, because it may tell the node its stamp's lineage, and returns the answer.
  func take(_ notify: Call.Notify) -> ByteBuffer {
    routes.node.mergeLineage(notify.lineage, of: notify.stamp, from: notify.notifier)
    var reply = Reply()
    routes.finish(&reply, of: .notify, after: .zero)
    return reply.bytes
  }

  /// The answer to `GET /get`.
  func get() -> ByteBuffer {
    let (stamp, serving, second) = (routes.node.current, routes.node.serving, Now.timeOfDay / 1_000_000)
    if let prepared, prepared.stamp == stamp, prepared.second == second, prepared.serving == serving {
      routes.counts.count(.get, status: 200, after: .zero)
      return prepared.bytes
    }
    var reply = routes.value(stamp, .text)
    routes.finish(&reply, of: .get, after: .zero)
    let bytes = reply.bytes
    prepared = (stamp, serving, second, bytes)
    return bytes
  }

  /// Carries out an operation, and calls back on the loop with the answer: at once, unless it needs a disk or voters.
  func perform(
    _ operation: AgreedOperation, by client: History.Client, on loop: any EventLoop,
    _ completion: @escaping (ByteBuffer) -> Void
  ) {
    let (began, completion, route) = (Instant.sinceBoot, NIOLoopBound(completion, eventLoop: loop), operation.route)
    routes.node.perform(operation, by: route.isWrite ? .client(client) : nil) { [routes] result in
      let answer: @Sendable () -> Void = {
        var reply =
          if !route.isWrite, case .success(let stamp) = result { routes.value(stamp, .text) } else {
            routes.written(result, .text)
          }
        routes.finish(&reply, of: route, after: .sinceBoot - began)
        completion.value(reply.bytes)
      }
      if loop.inEventLoop { answer() } else { loop.execute(answer) }
    }
  }
}

extension AgreedOperation {
  fileprivate var route: Route {
    switch change {
    case .read: .get
    case .set: .set
    case .add: .add
    }
  }
}
