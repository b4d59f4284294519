// Answers plain `GET /get`, `/set/<n>` by GET or POST, and notifies that bring no news, on the event loop.
//
// Hummingbird carries each request to a task and back, which costs six times as much as these do themselves. The first
// two are nearly all that a busy node is asked, and the third is all that an idle one is. The answers come from the same functions as those of the routes. A
// request is plain only if we know every one of its fields to be harmless, so a field that gets a meaning next year
// takes the usual way.

import HTTPTypes
import HummingbirdCore
import NIOCore
import NIOHTTP1
import Unum

/// The short way of one server. Used only on its loop.
final class FastPath {
  enum Command {
    case get
    case set(Int64, authorization: [String])
    case notify(Call.Notify)
  }

  private let routes: UnumRoutes
  /// The last answer to `GET /get`, with all that it depends on. It is made for the first client that asks, and not
  /// when the stamp arrives: of a thousand writes a second, most are never read here.
  private var prepared: (stamp: Stamp, readiness: ReadinessState, second: UInt64, bytes: ByteBuffer)?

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
    var (authorization, signatures): ([String], [String]) = ([], [])
    for (name, value) in request.head.headers {
      if name.isField("authorization") {
        if client.avoidsTLS { return nil }
        authorization.append(value)
      } else if name.isField("unum-signature") {
        signatures.append(value)
      } else if name.isField("user-agent") {
        if BrowserFields.isBrowser(named: value) { return nil }
      } else if name.isField("accept") {
        if value != "*/*" { return nil }
      } else if !FastPath.harmless.contains(where: name.isField) {
        return nil
      }
    }
    if case .notify(let notify) = command {
      return routes.mayNotify(notify, authorization: authorization, signature: signatures.first) ? command : nil
    }
    let rights = routes.rights(authorization)
    guard case .set(let value, _) = command else { return rights.contains(Route.get.needed) ? command : nil }
    // A write to a node that has not begun has to wait for that.
    return rights.contains(Route.set.needed) && routes.node.hasBegun ? .set(value, authorization: authorization) : nil
  }

  private func command(of head: HTTPRequestHead) -> Command? {
    if head.method == .GET, head.uri == "/get" { return .get }
    if head.method == .POST, head.uri.utf8.starts(with: "/notify/".utf8) { return notify(head.uri).map { .notify($0) } }
    guard head.method == .GET || head.method == .POST, head.uri.utf8.starts(with: "/set/".utf8) else { return nil }
    return String(head.uri.utf8.dropFirst(5)).flatMap { Int64($0) }.map { .set($0, authorization: []) }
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
    let (stamp, readiness, second) = (routes.node.current, routes.node.readiness, Now.timeOfDay / 1_000_000)
    if let prepared, prepared.stamp == stamp, prepared.second == second, prepared.readiness == readiness {
      routes.counts.count(.get, status: 200, after: .zero)
      return prepared.bytes
    }
    var reply = routes.value(stamp, .text)
    routes.finish(&reply, of: .get, after: .zero)
    let bytes = reply.bytes
    prepared = (stamp, readiness, second, bytes)
    return bytes
  }

  /// Writes, and calls back on the loop with the answer: at once, unless the node has a disk.
  func set(
    _ value: Int64, by writer: History.Client, on loop: any EventLoop, _ completion: @escaping (ByteBuffer) -> Void
  ) {
    let (began, completion) = (Instant.sinceBoot, NIOLoopBound(completion, eventLoop: loop))
    routes.node.set(value, by: .client(writer)) { [routes] result in
      let answer: @Sendable () -> Void = {
        var reply = routes.written(result, .text)
        routes.finish(&reply, of: .set, after: .sinceBoot - began)
        completion.value(reply.bytes)
      }
      if loop.inEventLoop { answer() } else { loop.execute(answer) }
    }
  }
}
