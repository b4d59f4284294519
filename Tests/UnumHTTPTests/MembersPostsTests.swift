// What a node makes of the identity and the mark in a member's post, in each of its three forms.
//
// Each node holds 7.0 with the identity that it has proposed, and is then offered the later stamp 8.1.

import HTTPTypes
import Hummingbird
import HummingbirdTesting
import NIOCore
import SocketFixtures
import TestHelpers
import Testing
import UnumCore
import UnumHummingbird

@testable import Unum
@testable import UnumHTTP

@Suite(.ownThreads, .timeLimit(.minutes(20))) struct MembersPostsTests {
  enum Form: CaseIterable { case plain, signed, encrypted }
  enum Sender { case member, outsider, otherCluster, clusterWithoutIdentity, trial }

  /// A node's routes, and the keys with which a member posts to them.
  private struct Receiver {
    let node: UnumNode
    let client: any TestClientProtocol
    let keys: NotifyKeys
    let identity: UInt32

    func provenance(of sender: Sender) -> Provenance? {
      switch sender {
      case .member: Provenance(identity: identity)
      case .outsider: nil
      case .otherCluster: Provenance(identity: ~identity)
      case .clusterWithoutIdentity: Provenance()
      case .trial: Provenance(identity: identity, isWrittenAlone: true)
      }
    }

    func post(_ stamp: Stamp, _ provenance: Provenance?, as form: Form) async throws -> TestResponse {
      let notify = NotifyContent(stamp, by: "n2", provenance: provenance)
      var query = provenance.map { "&identity=" + String($0.identity, radix: 16) } ?? ""
      if provenance?.isWrittenAlone == true { query += "&alone=true" }
      switch form {
      case .plain: return try await post(stamp, query: query)
      case .signed: return try await post(stamp, query: query, signature: keys.signature(of: notify))
      case .encrypted:
        let body = ByteBuffer(bytes: try #require(keys.encrypt(notify)))
        return try await client.execute(
          uri: "/notify", method: .post, headers: [.contentType: NotifyBody.mediaType], body: body)
      }
    }

    func post(_ stamp: Stamp, query: String, signature: String? = nil) async throws -> TestResponse {
      var headers: HTTPFields = [.accept: "application/json"]
      headers[try #require(HTTPField.Name(NotifyKeys.signatureField))] = signature
      let uri = "/notify/\(stamp.value)/\(stamp.generation)?notifier=n2\(query)"
      return try await client.execute(uri: uri, method: .post, headers: headers)
    }
  }

  private let held = Stamp(generation: 7, value: 0)
  private let later = Stamp(generation: 8, value: 1)

  /// Runs a node, which requires a key unless the form is plain.
  private func withReceiver(of form: Form, _ test: @Sendable (Receiver) async throws -> Void) async throws {
    let keys = try ClusterKeys(text: ClusterKeys.generate())
    var settings = UnumNode.Configuration.test()
    if form != .plain { settings.keys = keys }
    let node = UnumNode(configuration: settings, logger: Log().logger)
    let router = Router(context: PlacedContext<OnLoopback>.self)
    UnumRoutes(node: node).add(to: router)
    try await Application(router: router, services: [node], logger: Log().logger).test(.router) { client in
      try await node.waitUntilReady()
      let own = try #require(node.agent?.read { $0.node?.provenance(of: .initial) })
      let receiver = Receiver(
        node: node, client: client, keys: NotifyKeys(keys.ring, cluster: "unum"), identity: own.identity)
      _ = try await receiver.post(held, own, as: form)
      try #require(node.current == held)
      try await test(receiver)
    }
  }

  @Test(arguments: Form.allCases, [Sender.member, .outsider])
  func `a post with the same identity, or from an outsider, is merged`(form: Form, sender: Sender) async throws {
    try await withReceiver(of: form) { receiver in
      let response = try await receiver.post(later, receiver.provenance(of: sender), as: form)

      #expect(response.status == .ok)
      #expect(receiver.node.current == later)
    }
  }

  @Test(arguments: Form.allCases, [Sender.otherCluster, .clusterWithoutIdentity, .trial])
  func `a post with another identity or none, or of a write made alone, gets 409`(form: Form, sender: Sender)
    async throws
  {
    try await withReceiver(of: form) { receiver in
      let response = try await receiver.post(later, receiver.provenance(of: sender), as: form)

      let text = String(buffer: response.body)
      #expect(response.status == .conflict)
      #expect(response.headers[.eTag] == nil, "with a stamp, the sender would count the post as delivered")
      #expect(receiver.node.current == held)
      if form == .encrypted {
        #expect(text == "")
      } else {
        #expect(text.contains(#""other_cluster""#))
        #expect(text.contains("this node and the notify's sender hold the values of different clusters"))
      }
    }
  }

  @Test(arguments: ["&identity=a1&alone=true", "&identity=0&alone=true", "&identity=b2", ""])
  func `a signed post whose identity or mark was changed is refused`(query: String) async throws {
    try await withReceiver(of: .signed) { receiver in
      let signed = NotifyContent(later, by: "n2", provenance: Provenance(identity: 0xB2, isWrittenAlone: true))

      let response = try await receiver.post(later, query: query, signature: receiver.keys.signature(of: signed))

      #expect(response.status == .unauthorized)
      #expect(receiver.node.current == held)
    }
  }

  @Test(arguments: ["&identity=", "&identity=x", "&identity=-1", "&identity=100000000", "&identity=a1&alone=maybe"])
  func `a malformed identity or mark is a bad request`(query: String) async throws {
    try await withReceiver(of: .plain) { receiver in
      let response = try await receiver.post(later, query: query)

      #expect(response.status == .badRequest)
      #expect(receiver.node.current == held)
    }
  }
}
