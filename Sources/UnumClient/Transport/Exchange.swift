// One request to one address, and its answer line by line.
//
// This is the only place that decides whether an answer is a node's, and whether a request was sent. It uses the
// delegate API of async-http-client. Rejected: the async API, which does not say whether a request was sent, follows
// redirects as the client is configured, and needs a task for each open stream.

import AsyncHTTPClient
import NIOConcurrencyHelpers
import NIOCore
import NIOHTTP1

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

struct ClientRequest: Sendable {
  var path: String
  var query: [String: String]
  var isWrite: Bool
  /// The stamp for `If-Match`.
  var condition: Stamp?
  var accept = "application/json"
  /// Whether the timeout and the size limit apply to each line, and not to the whole answer.
  var isStream = false
  var closesConnection = false
  /// Whether the token may be somebody else's, so that the history should not use its name.
  var hasSharedToken = false
  /// The time to connect with TLS, if the request's own timeout should begin only after that.
  var handshakeTime: Duration?
  /// The most bytes of an answer: enough for 10,000 members with the longest names and all alarms.
  var limit = 16 << 20

  init(_ path: String, query: [String: String] = [:], isWrite: Bool = false) {
    self.path = path
    self.query = query
    self.isWrite = isWrite
  }
}

/// The response headers that only a node sends.
struct NodeHeaders: Equatable, Sendable {
  var state: Readiness
  var cluster: String?
  /// The stamp in the ETag. In an error it is that of a write that the node took all the same, or the error's cause.
  var tag: Stamp?
}

extension NodeHeaders {
  init?(_ fields: HTTPHeaders) {
    guard let state = fields.first(name: "Unum-State").flatMap(Readiness.init(rawValue:)) else { return nil }
    let cluster = fields.first(name: "Unum-Cluster").flatMap { name in
      name.utf8.contains(UInt8(ascii: "%")) ? URLComponents(string: "?name=" + name)?.queryItems?.first?.value : name
    }
    self.init(state: state, cluster: cluster, tag: fields.first(name: "ETag").flatMap(Stamp.init(text:)))
  }
}

/// Passes on a node's answer with status 200. Everything else ends as a `NodeError`.
final class Exchange: HTTPClientResponseDelegate {
  enum Part: Sendable {
    case head(NodeHeaders)
    case line(String)
  }

  private struct State {
    var isSent = false
    var isAnswered = false
    var isOver = false
    /// When the timeout started.
    var since = NIODeadline.now()
    var timer: Scheduled<Void>?
    /// The head of a node's error, whose body is then collected whole.
    var refusal: (status: Int, head: NodeHeaders)?
    /// The bytes that are not passed on yet, and how many count against the limit.
    var rest: [UInt8] = []
    var size = 0
  }

  /// The errors of the HTTP client's own connect timeout. On a busy machine, it may fire before ours.
  private static let connectTimeouts: [HTTPClientError] = [
    .connectTimeout, .tlsHandshakeTimeout, .getConnectionFromPoolTimeout,
  ]

  private let node: Endpoint
  private let request: ClientRequest
  private let connectTime: Duration
  private let time: Duration
  private let take: @Sendable (Part) throws -> Void
  private let end: @Sendable (NodeError?) -> Void
  private let state = NIOLockedValueBox(State())

  /// `take` may throw to end the exchange. `end` is called once, with nil if the answer was complete.
  init(
    _ node: Endpoint, _ request: ClientRequest, connectTime: Duration, time: Duration,
    take: @escaping @Sendable (Part) throws -> Void,
    end: @escaping @Sendable (NodeError?) -> Void
  ) {
    self.node = node
    self.request = request
    self.take = take
    self.end = end
    self.connectTime = connectTime
    self.time = time
  }

  func start(token: String?, with client: ConnectionPool.Client, on loop: any EventLoop) -> @Sendable () -> Void {
    var fields: HTTPHeaders = ["Accept": request.accept]
    if let token { fields.add(name: "Authorization", value: "Bearer \(token)") }
    if request.isWrite, request.hasSharedToken { fields.add(name: "Unum-Shared-Token", value: "true") }
    if request.closesConnection { fields.add(name: "Connection", value: "close") }
    if let condition = request.condition { fields.add(name: "If-Match", value: "\"\(condition.text)\"") }
    do {
      // Writes use POST, because proxies repeat GET and PUT.
      let request = try HTTPClient.Request(
        url: node.url(of: request), method: request.isWrite ? .POST : .GET, headers: fields, body: nil)
      // The connection shares the timer's loop, so a request cannot be sent while we report it as not sent.
      let task = client.http.execute(request: request, delegate: self, eventLoop: .delegateAndChannel(on: loop))
      task.futureResult.whenFailure { self.finish($0) }
      // A stream may outlive its `ClusterClient`, and the authorities that it began with.
      task.futureResult.whenComplete { _ in withExtendedLifetime(client) {} }
      loop.execute { self.checkTime(of: task) }
      return { task.cancel() }
    } catch {
      finish(error)
      return {}
    }
  }

  /// How long the request may wait for its connection.
  private var timeToSend: Duration { request.handshakeTime ?? min(time, connectTime) }

  private func checkTime(of task: HTTPClient.Task<Void>) {
    let (isOver, isSent, since) = state.withLockedValue { ($0.isOver, $0.isSent, $0.since) }
    guard !isOver else { return }
    let allowed = isSent ? time : timeToSend
    let deadline = since + TimeAmount(allowed)
    guard deadline > .now() else { return abort(task, NodeError(node, .silence(allowed))) }
    // The deadline comes closer if a handshake ends early.
    let nextCheck = min(deadline, .now() + TimeAmount(time))
    let timer = task.eventLoop.scheduleTask(deadline: nextCheck) { self.checkTime(of: task) }
    state.withLockedValue { $0.timer = timer }
  }

  private func abort(_ task: HTTPClient.Task<Void>, _ error: any Error) {
    finish(error)
    task.cancel()
  }

  private func finish(_ error: (any Error)?) {
    let (wasOver, isSent, isAnswered) = state.withLockedValue { state in
      defer { state.isOver = true }
      return (state.isOver, state.isSent, state.isAnswered)
    }
    guard !wasOver else { return }
    state.withLockedValue { $0.timer.take() }?.cancel()
    var failure = error.map(nodeError)
    failure?.wasSent = isSent
    if !isAnswered { failure?.addHint(about: node) }
    end(failure)
  }

  private func nodeError(for error: any Error) -> NodeError {
    if let error = error as? HTTPClientError, Self.connectTimeouts.contains(error) {
      return NodeError(node, .silence(timeToSend))
    }
    return NodeError(node, error)
  }

  func didSendRequestHead(task: HTTPClient.Task<Void>, _ head: HTTPRequestHead) {
    state.withLockedValue { state in
      state.isSent = true
      if request.handshakeTime != nil { state.since = .now() }
    }
  }

  /// Checks the answer's head. Unlike `didReceiveHead`, this also sees a redirect, before the client follows it.
  func didVisitURL(task: HTTPClient.Task<Void>, _ request: HTTPClient.Request, _ answer: HTTPResponseHead) {
    state.withLockedValue {
      $0.isSent = true
      $0.isAnswered = true
    }
    let status = Int(answer.status.code)
    guard let head = NodeHeaders(answer.headers), status == 200 || status >= 400 else {
      return abort(task, NodeError(node, .notANode(status: status)))
    }
    guard status == 200 else { return state.withLockedValue { $0.refusal = (status, head) } }
    do { try take(.head(head)) } catch { abort(task, error) }
  }

  func didReceiveBodyPart(task: HTTPClient.Task<Void>, _ buffer: ByteBuffer) -> EventLoopFuture<Void> {
    do {
      for line in try state.withLockedValue({ try lines(completedBy: buffer, &$0) }) { try take(.line(line)) }
    } catch {
      abort(task, error)
    }
    return task.eventLoop.makeSucceededVoidFuture()
  }

  private func lines(completedBy buffer: ByteBuffer, _ state: inout State) throws -> [String] {
    guard !state.isOver else { return [] }
    var lines: [String] = []
    for byte in buffer.readableBytesView {
      state.size += 1
      guard byte == UInt8(ascii: "\n"), state.refusal == nil else {
        state.rest.append(byte)
        continue
      }
      lines.append(String(decoding: state.rest, as: UTF8.self))
      state.rest.removeAll(keepingCapacity: true)
      if request.isStream { state.size = 0 }
    }
    guard state.size <= request.limit else { throw NodeError(node, .broken("the answer is too long")) }
    if request.isStream, state.refusal == nil { state.since = .now() }
    return lines
  }

  func didFinishRequest(task: HTTPClient.Task<Void>) throws {
    let (rest, refusal) = state.withLockedValue { (String(decoding: $0.rest, as: UTF8.self), $0.refusal) }
    if let (status, head) = refusal {
      let body = rest.hasSuffix("\n") ? String(rest.dropLast()) : rest
      throw NodeError(node, .refused(NodeRefusal(status: status, body: body, head: head)))
    }
    if !rest.isEmpty { try take(.line(rest)) }
    finish(nil)
  }
}

extension Decodable {
  init?(json: String) {
    guard let value = try? JSONDecoder().decode(Self.self, from: Data(json.utf8)) else { return nil }
    self = value
  }
}
