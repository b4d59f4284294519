// A second connection to a node, which finds out what the HTTP client does not report. That client has one timeout for
// TCP and TLS, and one error for an expired and an untrusted certificate.
//
// A probe sends no request, no token and no client certificate, and never completes a handshake.

import NIOConcurrencyHelpers
import NIOCore
import NIOPosix
import NIOSSL

struct ConnectionProbe: Equatable, Sendable {
  let address: SocketAddress
  /// The name by which the server chooses its certificate; nil for an IP address.
  let serverName: String?
  let timeout: Duration
  let loop: any EventLoop

  static func == (left: Self, right: Self) -> Bool {
    left.address == right.address && left.serverName == right.serverName
  }

  /// Opens a TCP connection, and closes it.
  func checkTCP() -> EventLoopFuture<Void> { connect().map { $0.close(promise: nil) } }

  /// The certificates that the server presents, unverified; none if it presents none in time.
  func certificates() -> EventLoopFuture<[NIOSSLCertificate]> {
    let deadline = NIODeadline.now() + TimeAmount(timeout)
    let chain = NIOLockedValueBox<[NIOSSLCertificate]>([])
    let closed = connect().flatMap { channel in
      let timer = loop.scheduleTask(deadline: deadline) { channel.close(promise: nil) }
      do {
        try channel.pipeline.syncOperations.addHandler(rejectingHandler(recordingTo: chain))
      } catch {
        channel.close(promise: nil)
      }
      return channel.closeFuture.map { timer.cancel() }
    }
    return closed.map { chain.withLockedValue { $0 } }.recover { _ in [] }
  }

  private func connect() -> EventLoopFuture<any Channel> {
    guard let bootstrap = ClientBootstrap(validatingGroup: loop) else {
      return loop.makeFailedFuture(ChannelError.operationUnsupported)
    }
    return bootstrap.connectTimeout(TimeAmount(timeout)).connect(to: address)
  }

  /// A TLS handler that rejects every server, which closes the connection.
  private func rejectingHandler(recordingTo chain: NIOLockedValueBox<[NIOSSLCertificate]>) throws -> NIOSSLClientHandler
  {
    var configuration = TLSConfiguration.makeClientConfiguration()
    // Loading the system's roots would block the event loop.
    configuration.trustRoots = .certificates([])
    configuration.verifySignatureAlgorithms = ConnectionPool.signatures
    configuration.shutdownTimeout = .zero
    let reject: NIOSSLCustomVerificationCallback = { certificates, verdict in
      chain.withLockedValue { $0 = certificates }
      verdict.succeed(.failed)
    }
    let context = try NIOSSLContext(configuration: configuration)
    return try NIOSSLClientHandler(context: context, serverHostname: serverName, customVerificationCallback: reject)
  }
}
