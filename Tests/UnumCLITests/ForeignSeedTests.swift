// Nodes whose seeds they cannot understand, as processes: another cluster's, and another version's.

import Foundation
import NIOCore
import NIOPosix
import TestHelpers
import Testing
import UnumCore

@Suite(.ownThreads) struct ForeignSeedTests {
  private static let otherCluster =
    "belongs to a cluster with another name (CLUSTER_NAME), other voters (VOTERS), or voters with another initial "
    + "stamp (INITIAL_VALUE)"

  @Test func `a node with a mistyped cluster name is not ready and takes no write, and says why`() async throws {
    let seed = try await RunningNode("holds-the-value")
    #expect(try await seed.get("/set/7") == "7")
    let node = try await RunningNode("mistyped", join: [seed.gossip], cluster: "program test")
    let reason = "seed \(seed.gossip) \(Self.otherCluster)"
    try await expectWaiting(node, reason)
    #expect(try await seed.members().keys.sorted() == ["holds-the-value"])
    #expect(try await seed.get("/get") == "7")
  }

  /// Machines with two addresses answer from the one that leads to the asker, as one with temporary IPv6 addresses
  /// does.
  @Test(.enabled(if: TestMachine.isLinux, "needs all of 127.0.0.0/8"))
  func `a node with another cluster's name waits though its seed answers from another address`() async throws {
    let seed = try await RunningNode("two-addresses", gossip: "0.0.0.0:0", advertise: "127.0.0.1")
    #expect(try await seed.get("/set/7") == "7")
    let port = try #require(seed.gossip.split(separator: ":").last)
    let node = try await RunningNode("renamed", join: ["127.0.0.2:\(port)"], cluster: "renamed")
    try await expectWaiting(node, "seed 127.0.0.2:\(port) \(Self.otherCluster)")
  }

  @Test func `a node whose seed speaks another version is not ready, until a member tells it the value`() async throws {
    let seed = try await OtherVersion()
    let node = try await RunningNode("newer", join: [seed.address])
    let reason = "seed \(seed.address) speaks version 200 of the protocol, and this node version \(Wire.version)"
    try await expectWaiting(node, reason)
    let member = try await RunningNode("knows-the-value", join: [node.gossip, seed.address], options: ["--alone"])
    #expect(try await member.get("/set/9") == "9")
    try await node.waitUntilReady()
    try await eventually("it has the value") { try await node.get("/get") == "9" }
    #expect(try await node.get("/set/10") == "10")
    try await seed.close()
  }

  @Test func `an operator may start a node anew`() async throws {
    let seed = try await OtherVersion()
    let node = try await RunningNode("anew", join: [seed.address], options: ["--alone"])
    try await node.waitUntilReady()
    #expect(try await node.get("/set/1") == "1")
    try await seed.close()
  }

  private func expectWaiting(_ node: RunningNode, _ reason: String) async throws {
    let url = "http://\(node.http)"
    try await eventually("it says why it is not ready") {
      let answer = try await Running.curl([], url + "/readyz")
      return answer.standardOutput == "not ready: \(reason)\n"
    }
    let write = try await Running.curl(["-w", " %{http_code}"], url + "/set/1")
    #expect(write.standardOutput.hasSuffix(" 503") && write.standardOutput.contains(reason), "\(write.standardOutput)")
    #expect(try await node.get("/get") == "42")
    #expect(try await node.get("/metrics")?.contains("unum_held_back 1\n") == true)
    #expect(node.process.standardError.contains(" error "))
    #expect(node.process.standardError.contains("Not ready: \(reason); this node waits"))
  }
}

/// Answers every datagram with the header of version 200 and nothing else, as a node of such a version would.
private final class OtherVersion {
  /// A node waits only three seconds for its seed, and NIO's shared loops are busy with the nodes of other tests.
  private static let loop = MultiThreadedEventLoopGroup(numberOfThreads: 1)
  private let channel: any Channel
  let address: String

  init() async throws {
    channel = try await DatagramBootstrap(group: OtherVersion.loop).channelInitializer { channel in
      channel.eventLoop.makeCompletedFuture { try channel.pipeline.syncOperations.addHandler(Answerer()) }
    }.bind(host: "127.0.0.1", port: 0).get()
    address = "127.0.0.1:\(try #require(channel.localAddress?.port))"
  }

  func close() async throws { try await channel.close() }

  private final class Answerer: ChannelInboundHandler {
    typealias InboundIn = AddressedEnvelope<ByteBuffer>
    typealias OutboundOut = AddressedEnvelope<ByteBuffer>

    func channelRead(context: ChannelHandlerContext, data: NIOAny) {
      let datagram = unwrapInboundIn(data)
      guard datagram.data.readableBytes > Wire.headerSize else { return }
      let header = Header(version: 200, cluster: Hash.of("program tests")).bytes
      let answer = AddressedEnvelope(remoteAddress: datagram.remoteAddress, data: ByteBuffer(bytes: header))
      context.writeAndFlush(wrapOutboundOut(answer), promise: nil)
    }
  }
}
