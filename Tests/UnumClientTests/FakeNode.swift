// A server that responds with whatever bytes a test gives it, so that it can also do what no HTTP library would.

import AsyncHTTPClient
import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import SocketFixtures
import TestHelpers

@testable import UnumClient

final class FakeNode: Sendable {
  enum Reply {
    /// Sends this, and closes.
    case close(String)
    /// Sends this, and then nothing more.
    case hold(String)
    /// Sends this, and then heartbeats.
    case stream(String)

    /// A complete response with the header fields of a node.
    static func node(_ status: Int, _ body: String, state: String = "ready", fields: String = "") -> Reply {
      let length = "Content-Length: \(body.utf8.count)\r\n"
      return .close(head(status, state: state, fields + length) + body)
    }

    static func value(_ value: Int, generation: Int = 1, state: String = "ready") -> Reply {
      .node(200, #"{"generation":\#(generation),"value":\#(value)}"#, state: state)
    }

    /// The head of a stream of `/watch`, and an event with this value, whose generation is the same number.
    static func opening(of value: Int, state: String = "ready") -> String {
      head(state: state) + "event: value\ndata: {\"generation\":\(value),\"value\":\(value)}\n\n"
    }

    static func events(of value: Int, state: String = "ready") -> Reply { .stream(opening(of: value, state: state)) }

    /// An error response. `extraJSON` is appended to the members of its JSON object.
    static func problem(_ status: Int, _ reason: String, extraJSON: String = "", fields: String = "") -> Reply {
      .node(status, #"{"detail":"Because of \#(reason).","reason":"\#(reason)"\#(extraJSON)}"#, fields: fields)
    }

    /// The same reply from a node of the cluster "other".
    var fromOtherCluster: Reply {
      func renamed(_ text: String) -> String { text.replacing(encodedCluster, with: "other") }
      return switch self {
      case .close(let text): .close(renamed(text))
      case .hold(let text): .hold(renamed(text))
      case .stream(let text): .stream(renamed(text))
      }
    }

    /// A response without a node's header fields, as from a proxy. Its body looks like a value.
    static func notANode(_ status: Int, fields: String = "") -> Reply {
      .close("HTTP/1.1 \(status) X\r\n\(fields)Connection: close\r\n\r\n" + #"{"generation":9,"value":9}"#)
    }

    static func head(_ status: Int = 200, state: String = "ready", _ fields: String = "") -> String {
      let nodeFields = "Unum-State: \(state)\r\nUnum-Cluster: \(encodedCluster)\r\n"
      return "HTTP/1.1 \(status) X\r\n\(nodeFields)Connection: close\r\n\(fields)\r\n"
    }
  }

  /// The cluster's name in each response. It has characters that a URL must encode.
  static let cluster = "a &+"
  static let encodedCluster = "a%20%26%2B"
  /// Nobody listens here.
  static let unusedAddress = try! TestNetwork.unusedAddress()
  /// The event loop of the fake nodes and the clients.
  static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1)

  let address: String
  /// Has an element for each request whose connection has ended.
  private let closings: AsyncStream<Void>
  private let listener: any Channel
  private let received = NIOLockedValueBox([String]())
  private let accepted = NIOLockedValueBox(0)

  /// How many connections the node has accepted.
  var connectionCount: Int { accepted.withLockedValue { $0 } }
  /// The heads of all requests so far.
  var requests: [String] { received.withLockedValue { $0 } }
  /// The path and query of each request so far.
  var targets: [String] { requests.map { String($0.split(separator: " ")[1]) } }
  var writeCount: Int { requests.count { $0.contains("/set/") || $0.contains("/add/") } }

  /// A node that gives this reply to everything but `/readyz`.
  convenience init(_ reply: Reply, readyz: Reply = .node(200, "{}")) async throws {
    try await self.init { $0.contains("/readyz") ? readyz : reply }
  }

  /// A node that gives this reply to everything, including `/readyz`.
  convenience init(always reply: Reply) async throws {
    try await self.init { _ in reply }
  }

  /// A node that chooses each reply from the request's head.
  init(host: String = TestNetwork.randomHost(), port: UInt16 = 0, _ reply: @escaping @Sendable (String) -> Reply)
    async throws
  {
    let (closings, closed) = AsyncStream.makeStream(of: Void.self)
    self.closings = closings
    listener = try await ServerBootstrap(group: FakeNode.loop)
      .serverChannelOption(.socketOption(.so_reuseaddr), value: 1)
      .childChannelInitializer { [received, accepted] channel in
        channel.eventLoop.makeCompletedFuture {
          accepted.withLockedValue { $0 += 1 }
          let responder = Responder { request in
            channel.closeFuture.whenComplete { _ in closed.yield() }
            received.withLockedValue { $0.append(request) }
            return reply(request)
          }
          try channel.pipeline.syncOperations.addHandler(responder)
        }
      }.bind(host: host, port: Int(port)).get()
    address = "\(host):\(listener.localAddress!.port!)"
  }

  deinit { listener.close(promise: nil) }

  /// Waits until the connections of this many requests have ended.
  func waitForClosedConnections(_ count: Int) async {
    for await _ in closings.prefix(count) {}
  }

  private final class Responder: ChannelInboundHandler {
    typealias InboundIn = ByteBuffer
    private let reply: (String) -> Reply
    private var request = ""

    init(_ reply: @escaping (String) -> Reply) { self.reply = reply }

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      request += String(buffer: unwrapInboundIn(data))
      guard request.hasSuffix("\r\n\r\n") else { return }
      let channel = context.channel
      switch reply(request) {
      case .hold(let text): channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
      case .stream(let text):
        channel.writeAndFlush(ByteBuffer(string: text), promise: nil)
        // A heartbeat is an empty comment of server-sent events. The first failed write ends them.
        channel.eventLoop.scheduleRepeatedAsyncTask(initialDelay: .seconds(1), delay: .seconds(1)) { task in
          channel.writeAndFlush(ByteBuffer(string: ":\n")).recover { _ in task.cancel() }
        }
      case .close(let text):
        channel.writeAndFlush(ByteBuffer(string: text)).whenComplete { _ in channel.close(promise: nil) }
      }
    }
  }
}

/// A client that never times out, and probes one address at a time, unless the test says otherwise.
func client(
  _ addresses: String..., token: String? = nil, timeout: Duration = .longerThanAnyTest, log: Log = Log(),
  change: (inout ClusterClient.Configuration) -> Void = { _ in }
) throws -> ClusterClient {
  var configuration = ClusterClient.Configuration(addresses: addresses, token: token)
  configuration.timeout = timeout
  configuration.tuning = ClientTuning(
    watchTimeout: .longerThanAnyTest, stateLifetime: .longerThanAnyTest, probeDelay: .longerThanAnyTest)
  // This configuration follows redirects, so the tests show that the client turns them off.
  configuration.http = .singletonConfiguration
  change(&configuration)
  return try ClusterClient(configuration: configuration, eventLoopGroup: FakeNode.loop, logger: log.logger)
}

extension ValueStore {
  func firstWatched() async throws -> Stamp? { try await watch().first { _ in true } }
}

extension ClusterClient {
  var lastSeen: Stamp? { seen.withLockedValue { $0.stamp } }
}
