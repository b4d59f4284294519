// Asks nodes over HTTP, as any client may: one after the other until one answers.
//
// It speaks HTTP/1.0, whose answers end with the connection, so that there is nothing to decode. Rejected: an HTTP
// client library, which would make the program half as large again.

import SystemPackage
import ArgumentParser
import NIOCore
import NIOPosix
import Unum
import UnumCore

/// The nodes that a command may ask.
struct NodeClient: Sendable {
  /// Where they serve HTTP, in the order in which they are asked.
  private(set) var nodes: [HostPort]
  /// The Authorization field; empty without a token.
  private let authorization: String

  /// - Parameter given: the addresses as typed; if there are none, `UNUM_ADDR`, or else this machine.
  init(_ given: [String], variable: String = CurrentProcess.variable("UNUM_ADDR") ?? "") throws(ConfigurationError) {
    var nodes: [HostPort] = []
    for part in (given.isEmpty ? [variable] : given).flatMap({ $0.split(separator: ",") }) {
      // Accept an address as copied from a browser's address bar.
      var text = part.hasPrefix("http://") ? String(part.dropFirst(7)) : String(part)
      if text.hasSuffix("/") { text.removeLast() }
      guard let node = HostPort(text, defaultPort: DefaultPort.http), node.port != 0, !text.hasPrefix("-") else {
        throw ConfigurationError(
          given: given.isEmpty ? "UNUM_ADDR=\(variable)" : text, problem: "'\(text)' is not the address of a node",
          remedy: "give host or host:port, such as 127.0.0.1:\(DefaultPort.http)")
      }
      nodes.append(node)
    }
    authorization = try NodeClient.token().map { "Authorization: Bearer \($0)\r\n" } ?? ""
    self.nodes = nodes.isEmpty ? [HostPort("127.0.0.1", defaultPort: DefaultPort.http)].compactMap(\.self) : nodes
  }

  /// The same client for one of its nodes.
  func alone(with node: HostPort) -> NodeClient {
    var client = self
    client.nodes = [node]
    return client
  }

  /// Asks one node after another until one gives an answer other than "not now".
  /// - Parameter time: how long each node may be silent.
  func ask(
    _ method: String, _ target: String, within time: Duration
  ) async throws(ClientFailure) -> (AnswerHead, body: String) {
    var unavailable: (AnswerHead, body: String)?
    var failures: [String] = []
    for node in nodes {
      let request = request(method, target, node)
      var bytes: [UInt8] = []
      do {
        try await NodeClient.exchange(request, with: node, silence: time) { bytes += $0.readableBytesView }
      } catch {
        failures.append("\(node.text): \(NodeClient.words(error))")
        continue
      }
      guard let (head, body) = AnswerHead.split(String(decoding: bytes, as: UTF8.self)) else {
        failures.append("\(node.text): no answer within \(Quantity.text(time))")
        continue
      }
      if head.status != 503 { return (head, body) }
      unavailable = (head, body)
    }
    if let unavailable { return unavailable }
    throw ClientFailure(failures: failures)
  }

  /// Follows the events of one node until it ends the stream.
  /// - Parameter seen: the last stamp that the caller got, from whichever node.
  /// - Returns: whether the node agreed to send events; nil if nothing answers. A node that cannot serve now says so.
  func follow(
    _ target: String, of node: HostPort, after seen: Stamp?, _ take: (ServerEvent) throws -> Void
  ) async throws -> Bool? {
    let fields = seen.map { "Last-Event-ID: \($0.text)\r\n" } ?? ""
    var reader = EventReader()
    let request = request("GET", target, node, fields)
    try await NodeClient.exchange(request, with: node, silence: NodeClient.longestSilence) { bytes in
      for event in reader.read(bytes.readableBytesView) { try take(event) }
    }
    // Another node would want the same token.
    if reader.status == 401 || reader.status == 403 {
      Terminal.complain(String(reader.errorText.prefix { !$0.isNewline }))
      throw ExitCode(1)
    }
    return reader.isAnswered ? true : reader.isRefused ? false : nil
  }

  /// The timeout of a stream. A node sends a heartbeat every 15 seconds.
  private static let longestSilence: Duration = .seconds(40)
  /// The timeout for connecting. It allows for one lost SYN, which the system resends after a second.
  private static let connectTime: TimeAmount = .seconds(2)

  /// Not NIO's shared loops: there is one for each processor, and each takes three of the files that may be open.
  private static let loops = MultiThreadedEventLoopGroup(numberOfThreads: 1)

  private func request(_ method: String, _ target: String, _ node: HostPort, _ fields: String = "") -> String {
    "\(method) \(target) HTTP/1.0\r\nHost: \(node.text)\r\n\(authorization)\(fields)\r\n"
  }

  /// The token with the widest scope, from a file in the same format as a node's; nil if no file is named.
  private static func token() throws(ConfigurationError) -> String? {
    guard let path = CurrentProcess.variable("UNUM_TOKEN_FILE"), !path.isEmpty else { return nil }
    let file = SecretFile(kind: .tokens, given: "UNUM_TOKEN_FILE=\(path)", path: path)
    let tokens = try file.read { text throws(SecretProblem) in try TokenFile.tokens(in: text) }
    let best = AccessScope.allCases.reversed().lazy.compactMap { scope in tokens.first { $0.scope == scope } }.first
    return best.map { String(decoding: $0.bytes, as: UTF8.self) }
  }

  /// Sends a request and passes on what arrives until the connection ends.
  private static func exchange(
    _ request: String, with node: HostPort, silence: Duration, _ take: (ByteBuffer) throws -> Void
  ) async throws {
    try System.prepareToAsk()
    let channel = try await ClientBootstrap(group: loops)
      .connectTimeout(connectTime)
      .connect(host: node.host, port: Int(node.port)) { channel in
        channel.eventLoop.makeCompletedFuture {
          try channel.pipeline.syncOperations.addHandlers([
            IdleStateHandler(readTimeout: TimeAmount(silence)), SilenceLimit(),
          ])
          return try NIOAsyncChannel<ByteBuffer, ByteBuffer>(wrappingChannelSynchronously: channel)
        }
      }
    try await channel.executeThenClose { inbound, outbound in
      try await outbound.write(ByteBuffer(string: request))
      for try await part in inbound { try take(part) }
    }
  }

  private static func words(_ error: any Error) -> String {
    if let error = error as? IOError { return Errno(rawValue: error.errnoCode).words }
    if let error = error as? NIOConnectionError, let first = error.connectionErrors.first {
      return words(first.error)
    }
    return ForeignText.visible("\(error)")
  }
}

extension HostPort {
  /// As on a command line.
  var text: String { host.contains(":") ? "[\(host)]:\(port)" : "\(host):\(port)" }
}

/// No node answered.
struct ClientFailure: Error, CustomStringConvertible {
  var failures: [String]
  var description: String { "no node answered (\(failures.joined(separator: "; "))); name others, or set UNUM_ADDR" }
}

/// Closes a connection on which nothing comes for too long.
private final class SilenceLimit: ChannelInboundHandler {
  typealias InboundIn = ByteBuffer

  func userInboundEventTriggered(context: ChannelHandlerContext, event: Any) {
    if event is IdleStateHandler.IdleStateEvent {
      context.close(promise: nil)
    } else {
      context.fireUserInboundEventTriggered(event)
    }
  }
}
