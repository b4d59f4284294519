// Why a node's certificate was rejected.
//
// Telling wrong dates from an unknown CA takes a second handshake. A call makes it only when it is about to report the
// failure, so that it does not delay the request to the next address.

import NIOCore
import NIOSSL

#if canImport(FoundationEssentials)
  import FoundationEssentials
#else
  import Foundation
#endif

extension NodeError {
  /// Why the client rejected a certificate.
  @nonexhaustive public enum CertificateFault: Hashable, Sendable {
    /// The certificate, or an intermediate one, has expired.
    case expired
    /// The certificate, or an intermediate one, is not valid yet.
    case notYetValid
    /// The dates are right, but the chain leads to no valid root that the client trusts.
    case untrusted
    /// The certificate is not for the host in the address.
    case otherName
    /// The host's name has a character that DNS names in certificates may not have, such as an underscore.
    case uncheckableName
    /// The certificate is untrusted or outside its dates. The client could not read the dates, as behind a proxy.
    case unverified
  }

  /// This failure, with the exact fault in place of `unverified` if the server presents its certificate again.
  func diagnosed(on loop: any EventLoop) -> EventLoopFuture<NodeError> {
    guard cause == .certificate(.unverified), let probe else { return loop.makeSucceededFuture(self) }
    return probe.certificates().map { chain in
      var failure = self
      failure.cause = .certificate(CertificateFault(ofRejected: chain))
      return failure
    }
  }

  func diagnosed() async -> NodeError {
    guard let probe, !Task.isCancelled else { return self }
    // A stream lets a cancelled task stop waiting. `EventLoopFuture.get()` does not.
    let (results, sink) = AsyncStream.makeStream(of: NodeError.self)
    diagnosed(on: probe.loop).whenSuccess { sink.yield($0) }
    for await result in results { return result }
    return self
  }
}

extension [NodeError] {
  /// Diagnoses all failures at once, and keeps their order.
  func diagnosed() async -> [NodeError] {
    await withTaskGroup(of: (Int, NodeError).self) { tasks in
      for (index, failure) in enumerated() {
        tasks.addTask { (index, await failure.diagnosed()) }
      }
      var failures = self
      for await (index, failure) in tasks { failures[index] = failure }
      return failures
    }
  }
}

extension NodeError.CertificateFault {
  fileprivate init(ofRejected chain: [NIOSSLCertificate]) {
    let now = Int(Date().timeIntervalSince1970)
    if chain.isEmpty {
      self = .unverified
    } else if chain.contains(where: { $0.notValidAfter <= now }) {
      self = .expired
    } else if chain.contains(where: { $0.notValidBefore > now }) {
      self = .notYetValid
    } else {
      self = .untrusted
    }
  }

  func description(at addresses: String, isPlural: Bool = false) -> String {
    let (noun, be, have) = isPlural ? ("certificates", "are", "have") : ("certificate", "is", "has")
    let subject = "the \(noun) of \(addresses)"
    return switch self {
    case .expired: "\(subject) \(have) expired"
    case .notYetValid: "\(subject) \(be) not valid yet"
    case .untrusted: "\(subject) \(be) not trusted"
    case .otherName: "\(subject) \(be) for another name"
    case .uncheckableName: "\(subject) cannot be checked: TLS allows only letters, digits, - and . in a host's name"
    case .unverified: "\(subject) \(be) not trusted, or \(have) expired"
    }
  }
}
