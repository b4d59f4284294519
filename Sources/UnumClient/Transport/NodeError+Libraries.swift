// What the errors of the HTTP, TLS and socket libraries mean. Their own descriptions have the names of types and of
// source files, so no message shows them.

import AsyncHTTPClient
import NIOCore
import NIOHTTP1
import NIOPosix
import NIOSSL
import SystemPackage

extension NodeError.Cause {
  init(_ error: any Error) {
    switch error {
    case let error as NIOConnectionError:
      self = error.connectionErrors.first.map { Self($0.error) } ?? .unresolved("it has no IP address")
    case let error as IOError:
      let code = Errno(rawValue: error.errnoCode)
      self = code == .connectionRefused ? .nobodyListens : .broken(code.description)
    case HTTPParserError.invalidEOFState, NIOSSLError.uncleanShutdown, is ChannelError: self = .truncated
    case is HTTPParserError: self = .broken("the answer is not HTTP")
    case let error as HTTPClientError:
      self = error == .remoteConnectionClosed ? .truncated : .broken(error.shortDescription)
    case is CancellationError: self = .broken(StoreError.cancelled.description)
    case let error as NIOSSLExtraError where error == .failedToValidateHostname: self = .certificate(.otherName)
    case let error as NIOSSLExtraError where error == .serverHostnameImpossibleToMatch:
      self = .certificate(.uncheckableName)
    case is NIOSSLError, is NIOSSLExtraError, is BoringSSLError: self.init(tlsMessage: "\(error)")
    default: self = .broken("the request has failed for an unknown reason")
    }
  }

  /// BoringSSL's errors have no types to match on, only a reason such as `WRONG_VERSION_NUMBER` in their text.
  private init(tlsMessage message: String) {
    // The last reason is the most general one: a bad signature comes before the failed verification.
    let rest = message.split(separator: "OPENSSL_internal:").dropFirst().last
    let reason = rest?.prefix { $0.isUppercase || $0.isNumber || $0 == "_" }
    switch reason {
    case "CERTIFICATE_VERIFY_FAILED": self = .certificate(.unverified)
    case "WRONG_VERSION_NUMBER": self = .notTLS
    case let reason?: self = .broken("TLS reports \"\(reason.lowercased().replacing("_", with: " "))\"")
    case nil where message.contains("EOF during handshake"): self = .broken("the server closed the connection")
    case nil: self = .broken("TLS has failed, and gives no reason")
    }
  }
}
