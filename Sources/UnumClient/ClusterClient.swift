// A client of the HTTP interface, for applications that run no node of their own.
//
// It adds three things to plain HTTP. It believes only a complete answer of a node. It goes on to the next address when
// that is safe. And it carries the greatest stamp that it has seen from node to node, so that it never goes back.
// Rejected: repeating a write whose answer was lost. The first one may have arrived, and the second one would then undo
// whatever others wrote in between, or add twice.

public import AsyncHTTPClient
import NIOConcurrencyHelpers
package import NIOCore
import NIOSSL
@_exported public import UnumCore

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

/// The greatest stamp that a client has seen. Give it to the next client, and that one never reads an older value.
///
/// A node merges this stamp before it answers. So a cluster that has started over under the same name gets the old value
/// back. A cluster with another name refuses the request, and one with voters never merges a client's stamp.
public struct ClusterSession: Codable, Equatable, Sendable {
  /// The stamp.
  public var stamp: Stamp
  /// The name of the cluster that it came from.
  public var cluster: String

  /// Joins a stamp and the name of its cluster.
  public init(stamp: Stamp, cluster: String) { (self.stamp, self.cluster) = (stamp, cluster) }
}

/// Reads, writes and watches the value of a cluster over HTTP.
///
/// ```swift
/// let client = try ClusterClient(addresses: ["10.0.0.1", "https://example.com/unum"])
/// try await client.set(5)
/// for try await case .value(let stamp) in client.watch() { print(stamp.value) }
/// ```
public final class ClusterClient: Sendable {
  /// The addresses. A call asks them in this order, beginning with the one that answered last. Errors name them in this form.
  public var addresses: [String] { nodes.map(\.name) }
  /// What this client has seen; nil before its first value. Each read and write sends it to the node.
  public var session: ClusterSession? { seen.withLockedValue { $0 } }

  let nodes: [Endpoint]
  let timeout: Duration
  /// Where the connections and their timers run.
  package let loop: any EventLoop
  private let httpClient: HTTPClient
  private let token: String?
  private let tls: TLSConfiguration?
  private let statedCluster: String?
  private let lastGood = NIOLockedValueBox(0)
  private let seen: NIOLockedValueBox<ClusterSession?>

  /// Makes a client. It connects to nobody yet.
  /// - Parameters:
  ///   - addresses: `host` (port 8080), `host:port`, or an `http` or `https` URL, whose path is where the routes are
  ///     mounted.
  ///   - token: sent with each request, for nodes that want one.
  ///   - authorities: certificates in PEM format, such as that of a private CA. For `https` they are trusted in place
  ///     of the system's. A node's certificate must have the host of its address in any case.
  ///   - cluster: the cluster's name; nodes of other clusters then refuse. Without it, the first value decides.
  ///   - session: what an earlier client has seen.
  ///   - timeout: how long one node may take to answer; two fifths of it, or 2 s, to take the connection. A node
  ///     holds back a write for up to 4 s after its start. The timeout of a call is added to this.
  ///   - httpClient: makes the connections; nil for one like `HTTPClient.shared`, but without its read timeout of 90 s,
  ///     which would end long waits early. Redirects are never followed, whatever it says. The default retries a
  ///     failed connection, so a dead address or a bad certificate costs 2 s, and the error does not say why. To avoid
  ///     both, pass one without `retryConnectionEstablishment`.
  /// - Throws: ``ClientError/invalid(_:)``.
  public init(
    addresses: [String], token: String? = nil, authorities: String? = nil, cluster: String? = nil,
    session: ClusterSession? = nil, timeout: Duration = .seconds(5), httpClient: HTTPClient? = nil
  ) throws(ClientError) {
    guard !addresses.isEmpty else { throw .invalid("a client needs at least one address") }
    guard token?.utf8.allSatisfy({ (0x21...0x7E).contains($0) }) ?? true else {
      throw .invalid("the token has a space or a character outside ASCII")
    }
    if let cluster, let session, session.cluster != cluster {
      throw .invalid("the session is from the cluster '\(session.cluster)', not from '\(cluster)'")
    }
    nodes = try addresses.map(Endpoint.init)
    tls = try authorities.map(Self.trusting)
    self.token = token
    statedCluster = cluster
    self.timeout = timeout
    self.httpClient = httpClient ?? Self.defaultHTTPClient
    loop = self.httpClient.eventLoopGroup.any()
    seen = NIOLockedValueBox(session)
  }

  /// It lasts as long as the process. Each exchange has a deadline of its own.
  private static let defaultHTTPClient: HTTPClient = {
    var configuration = HTTPClient.Configuration.singletonConfiguration
    configuration.timeout.read = nil
    return HTTPClient(eventLoopGroupProvider: .singleton, configuration: configuration)
  }()

  /// A client of one address, with another's token, authorities and connections, and without its session.
  package init(of address: String, like other: ClusterClient) throws(ClientError) {
    nodes = [try Endpoint(address)]
    (token, tls, statedCluster) = (other.token, other.tls, other.statedCluster)
    (timeout, httpClient, loop) = (other.timeout, other.httpClient, other.loop)
    seen = NIOLockedValueBox(nil)
  }

  /// Whether a text can be given as `authorities`.
  package static func hasCertificates(_ text: String) -> Bool { (try? trusting(text)) != nil }

  private static func trusting(_ authorities: String) throws(ClientError) -> TLSConfiguration {
    guard let roots = try? NIOSSLCertificate.fromPEMBytes(Array(authorities.utf8)) else {
      throw .invalid("the authorities are not certificates in PEM format")
    }
    var tls = TLSConfiguration.makeClientConfiguration()
    tls.trustRoots = .certificates(roots)
    return tls
  }

  /// Reads the value from the first node that is ready.
  /// - Throws: ``ClientError/unavailable(_:)``, ``ClientError/refused(_:)`` or ``ClientError/cancelled``.
  public func get() async throws(ClientError) -> Stamp {
    try await first { node throws(NodeFailure) in
      let answer = try await ask(node, Call("get", query: sessionQuery))
      guard answer.head.state != .unready else { throw NodeFailure(node, .unready) }
      let stamp: Stamp = try answer.decoded()
      keep(answer.head.session(at: stamp))
      return stamp
    }
  }

  /// Reads the value through the voters, so that it includes every write that was answered before this call.
  /// - Parameter timeout: how long each node that is asked waits for the voters, in whole milliseconds; two minutes at most.
  ///   Nil for two seconds.
  /// - Throws: as ``get()`` does; ``ClientError/refused(_:)`` also if the cluster has no voters.
  public func readLinearizable(timeout: Duration? = nil) async throws(ClientError) -> Stamp {
    var call = Call("get", query: ["linearizable": ""])
    call.query["timeout"] = timeout?.asParameter
    return try await first { node throws(NodeFailure) in
      let answer = try await ask(node, call, within: self.timeout + (timeout ?? .zero))
      let stamp: Stamp = try answer.decoded()
      keep(answer.head.session(at: stamp))
      return stamp
    }
  }

  // MARK: Writes

  /// Writes a value, and returns its stamp as soon as one node holds it, or a majority of the voters if there are any.
  /// - Parameters:
  ///   - value: what to write.
  ///   - condition: write only if this is the present stamp. That needs voters.
  ///   - timeout: how long each node that is asked waits for the voters, in whole milliseconds; two minutes at most.
  ///     Nil for two seconds. Any other needs voters.
  /// - Throws: ``ClientError/unknown(_:)`` if it may have been written. After any other error it was not.
  @discardableResult
  public func set(_ value: Int64, ifCurrent condition: Stamp? = nil, timeout: Duration? = nil) async throws(ClientError)
    -> Stamp
  {
    try await write("set/\(value)", if: condition, query: [:], timeout: timeout) { $0 }
  }

  /// Writes a value, and waits until enough members hold it.
  /// - Parameters:
  ///   - value: what to write.
  ///   - condition: write only if this is the present stamp. That needs voters.
  ///   - goal: how many members; a majority needs nodes that know the cluster's size, or voters.
  ///   - timeout: how long the node waits for them, in whole milliseconds; five minutes at most. With voters it
  ///     includes the wait for those, and is two minutes at most.
  /// - Throws: ``ClientError/unconfirmed(_:_:)`` if it was written, but too few hold it or another write replaced it;
  ///   ``ClientError/unknown(_:)`` if nobody can tell. After any other error it was not written.
  @discardableResult
  public func set(
    _ value: Int64, ifCurrent condition: Stamp? = nil, waitFor goal: CopyGoal, timeout: Duration = .seconds(2)
  ) async throws(ClientError) -> Receipt {
    try await write("set/\(value)", if: condition, waitFor: goal, within: timeout)
  }

  /// Adds to the value, and returns the stamp of the sum. That needs voters.
  /// - Parameters:
  ///   - amount: what to add; it may be negative.
  ///   - condition: add only if this is the present stamp.
  ///   - timeout: how long each node that is asked waits for the voters, in whole milliseconds; two minutes at most.
  ///     Nil for two seconds.
  /// - Throws: ``ClientError/unknown(_:)`` if it may have been added. After any other error it was not.
  @discardableResult
  public func add(_ amount: Int64, ifCurrent condition: Stamp? = nil, timeout: Duration? = nil)
    async throws(ClientError) -> Stamp
  {
    try await write("add/\(amount)", if: condition, query: [:], timeout: timeout) { $0 }
  }

  /// Adds to the value, and then waits and throws as ``set(_:ifCurrent:waitFor:timeout:)`` does. That needs voters.
  @discardableResult
  public func add(
    _ amount: Int64, ifCurrent condition: Stamp? = nil, waitFor goal: CopyGoal, timeout: Duration = .seconds(2)
  ) async throws(ClientError) -> Receipt {
    try await write("add/\(amount)", if: condition, waitFor: goal, within: timeout)
  }

  private func write(
    _ path: String, if condition: Stamp?, waitFor goal: CopyGoal, within time: Duration
  ) async throws(ClientError) -> Receipt {
    let wait =
      switch goal {
      case .majority: "majority"
      case .all: "all"
      case .count(let count): "\(count)"
      }
    return try await write(path, if: condition, query: ["wait": wait], timeout: time) { (receipt: Receipt) in
      receipt.stamp
    }
  }

  /// Every write goes through here. It reaches a second node only if the first certainly has not applied it.
  private func write<Result: Decodable>(
    _ path: String, if condition: Stamp?, query: [String: String], timeout: Duration?, stamp: (Result) -> Stamp
  ) async throws(ClientError) -> Result {
    var failures: [NodeFailure] = []
    // A hung node, or a proxy before a dead one, would leave the write unknown. So a read finds them first.
    var turns = inTurn.map { (node: $0, isInDoubt: nodes.count > 1) }[...]
    while let (node, isInDoubt) = turns.popFirst() {
      guard !Task.isCancelled else { throw .cancelled }
      if isInDoubt, let failure = await obstacle(at: node) {
        // A node that has just started may still take the write, if no other does.
        if failure.refusal == nil { failures.append(failure) } else { turns.append((node, false)) }
        continue
      }
      do throws(NodeFailure) {
        var call = Call(path, query: query.merging(sessionQuery) { $1 }, isWrite: true)
        call.condition = condition
        call.query["timeout"] = timeout?.asParameter
        let answer = try await ask(node, call, within: self.timeout + (timeout ?? .zero))
        let result: Result = try answer.decoded()
        keep(answer.head.session(at: stamp(result)))
        prefer(node)
        return result
      } catch {
        keep(error.refusal?.tagged)
        if let verdict = ClientError(endingWrite: error) { throw verdict }
        failures.append(error)
      }
    }
    throw Task.isCancelled ? .cancelled : ClientError(afterAll: failures)
  }

  /// Why this node is not ready; nil if it is.
  func obstacle(at node: Endpoint) async -> NodeFailure? {
    do {
      _ = try await ask(node, Call("readyz"))
      return nil
    } catch {
      return error
    }
  }

  // MARK: The session

  var cluster: String? { statedCluster ?? session?.cluster }

  private var sessionQuery: [String: String] {
    session.map { ["seen": $0.stamp.text, "cluster": $0.cluster] } ?? [:]
  }

  /// Keeps the greater stamp; or this one in any case, if the cluster has started over.
  func keep(_ session: ClusterSession?, isReset: Bool = false) {
    guard let session else { return }
    seen.withLockedValue { held in
      if held.map({ $0.cluster == session.cluster && (isReset || $0.stamp < session.stamp) }) ?? true { held = session }
    }
  }

  // MARK: Requests

  /// Tries one node after another, until one answers or says that the request itself is wrong.
  func first<Result>(_ attempt: (Endpoint) async throws(NodeFailure) -> Result) async throws(ClientError) -> Result {
    var failures: [NodeFailure] = []
    for node in inTurn where !Task.isCancelled {
      do {
        let result = try await attempt(node)
        prefer(node)
        return result
      } catch {
        if let refusal = error.refusal, refusal.isFinal { throw .refused(refusal) }
        failures.append(error)
      }
    }
    throw Task.isCancelled ? .cancelled : ClientError(afterAll: failures)
  }

  /// The nodes in the order in which to ask them, so that a dead address costs time only once.
  private var inTurn: [Endpoint] {
    let first = lastGood.withLockedValue { $0 }
    return Array(nodes[first...] + nodes[..<first])
  }

  private func prefer(_ node: Endpoint) {
    lastGood.withLockedValue { $0 = nodes.firstIndex { $0.name == node.name } ?? 0 }
  }

  /// A node's whole answer.
  func ask(_ node: Endpoint, _ call: Call, within time: Duration? = nil) async throws(NodeFailure) -> Answer {
    let (head, lines) = try await open(node, call, within: time ?? timeout)
    var text = ""
    do {
      for try await case .line(let line) in lines { text += text.isEmpty ? line : "\n" + line }
    } catch {
      throw NodeFailure(node, error)
    }
    // Cancelling ends the lines early, without an error.
    guard !Task.isCancelled else { throw NodeFailure(node, CancellationError()) }
    return Answer(node: node, head: head, text: text)
  }

  /// The head of a node's answer, and its lines as they come. Dropping them closes the connection.
  func open(
    _ node: Endpoint, _ call: Call, within time: Duration
  ) async throws(NodeFailure) -> (Head, AsyncThrowingStream<Exchange.Part, any Error>) {
    let (parts, sink) = AsyncThrowingStream.makeStream(of: Exchange.Part.self)
    let cancel = start(node, call, within: time, take: { sink.yield($0) }, end: { sink.finish(throwing: $0) })
    sink.onTermination = { if case .cancelled = $0 { cancel() } }
    do {
      for try await case .head(let head) in parts { return (head, parts) }
      throw CancellationError()
    } catch {
      throw NodeFailure(node, error)
    }
  }

  /// Begins an exchange, and returns a function that cancels it.
  func start(
    _ node: Endpoint, _ call: Call, within time: Duration, take: @escaping @Sendable (Exchange.Part) throws -> Void,
    end: @escaping @Sendable (NodeFailure?) -> Void
  ) -> @Sendable () -> Void {
    var call = call
    call.query["cluster"] = call.query["cluster"] ?? cluster
    // Two seconds are enough for one lost SYN, which is sent again after a second. Who allows more time has a slower way.
    let connectTime = max(.seconds(2), timeout * 0.4)
    return Exchange(node, call, connectTime: connectTime, time: time, take: take, end: end).start(
      token: token, tls: tls, with: httpClient, on: loop)
  }
}

/// A complete answer of a node, with status 200.
struct Answer {
  var node: Endpoint
  var head: Head
  var text: String

  func decoded<Value: Decodable>() throws(NodeFailure) -> Value {
    guard let value = Value(json: text) else {
      throw NodeFailure(node, .broken("the answer is not the JSON of a node"))
    }
    return value
  }
}

extension Decodable {
  init?(json: String) {
    guard let value = try? JSONDecoder().decode(Self.self, from: Data(json.utf8)) else { return nil }
    self = value
  }
}

extension Duration {
  /// As nodes read it in `timeout=` and `last=`.
  var asParameter: String { "\(microseconds / 1000)ms" }
}
