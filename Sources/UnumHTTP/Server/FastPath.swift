// Answers plain `GET /get`, and `/set/<n>` by GET or POST, on the event loop.
//
// Hummingbird carries each request to a task and back, which costs six times as much as these two do themselves, and
// they are nearly all that a busy node is asked. The answers come from the same functions as those of the routes. A
// request is plain only if we know every one of its fields to be harmless, so a field that gets a meaning next year
// takes the usual way.

import HTTPTypes
import NIOCore
import NIOHTTP1
import Unum

/// The short way of one server. Used only on its loop.
final class FastPath {
  enum Command {
    case get
    case set(Int64)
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
  func command(of request: Arrival) -> Command? {
    guard request.head.version == .http1_1, !request.isLast, request.body == nil,
      let command = command(of: request.head)
    else { return nil }
    var authorization: [String] = []
    for (name, value) in request.head.headers {
      if name.isField("authorization") {
        authorization.append(value)
      } else if name.isField("user-agent") {
        if BrowserFields.isBrowser(named: value) { return nil }
      } else if name.isField("accept") {
        if value != "*/*" { return nil }
      } else if !FastPath.harmless.contains(where: name.isField) {
        return nil
      }
    }
    let rights = routes.rights(authorization)
    guard case .set = command else { return rights.contains(Route.get.needed) ? command : nil }
    // A write to a node that has not begun has to wait for that.
    return rights.contains(Route.set.needed) && routes.node.hasBegun ? command : nil
  }

  private func command(of head: HTTPRequestHead) -> Command? {
    if head.method == .GET, head.uri == "/get" { return .get }
    guard head.method == .GET || head.method == .POST, head.uri.utf8.starts(with: "/set/".utf8) else { return nil }
    return String(head.uri.utf8.dropFirst(5)).flatMap { Int64($0) }.map { .set($0) }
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
  func set(_ value: Int64, on loop: any EventLoop, _ completion: @escaping (ByteBuffer) -> Void) {
    let (began, completion) = (Instant.sinceBoot, NIOLoopBound(completion, eventLoop: loop))
    routes.node.set(value) { [routes] result in
      let answer: @Sendable () -> Void = {
        var reply = routes.written(result, .text)
        routes.finish(&reply, of: .set, after: .sinceBoot - began)
        completion.value(reply.bytes)
      }
      if loop.inEventLoop { answer() } else { loop.execute(answer) }
    }
  }
}
