import NIOCore
import NIOSSL
import Unum
import UnumCore
import UnumText

#if canImport(FoundationEssentials)
  public import FoundationEssentials
#else
  public import Foundation
#endif

/// A certificate with its chain and its private key, for ``UnumServer/Configuration/certificate``.
/// It is checked when it is made, so that a mistake is one error, and not a failed handshake for every client.
public struct ServerCertificate: Sendable {
  /// Why a chain and a key cannot be used.
  public struct LoadError: Error, Equatable, Sendable, CustomStringConvertible {
    /// Whether the problem is with the key, and not the chain.
    package let isOfKey: Bool
    /// What is wrong. The text never quotes the key.
    public let problem: String
    /// What to do about it.
    public let remedy: String

    /// The problem and the remedy in one line.
    public var description: String { "\(problem); \(remedy)" }
  }

  /// The end of the certificate's validity.
  public var expiry: Date { Date(timeIntervalSince1970: Double(validUntil)) }
  let context: NIOSSLContext
  /// The first and the last second of validity, since 1970.
  private let validFrom: Int
  private let validUntil: Int

  /// How long before the expiry the alarm may begin: two weeks, which leave time to renew by hand.
  private static let maximumNoticeSeconds = 14 * 86_400

  /// Checks that the key belongs to the certificate. The certificate may be expired or not yet valid; the server then
  /// raises an alarm.
  /// - Parameters:
  ///   - chain: in PEM format: the server's certificate, and then those of intermediate authorities.
  ///   - key: in PEM format, without a passphrase.
  public init(chain: String, key: String) throws(LoadError) {
    let pem = PEMText(chain)
    let chain = (try? NIOSSLCertificate.fromPEMBytes(pem.bytes)) ?? []
    guard let leaf = chain.first, chain.count >= pem.certificateCount else {
      throw LoadError(isOfKey: false, problem: pem.problem, remedy: "give a file in PEM format")
    }
    validFrom = leaf.notValidBefore
    validUntil = leaf.notValidAfter
    var configuration = TLSConfiguration.makeServerConfiguration(
      certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(try Self.privateKey(key)))
    // RFC 8996 forbids the older versions.
    configuration.minimumTLSVersion = .tlsv12
    configuration.applicationProtocols = ["http/1.1"]
    // Do not wait for the client to confirm the TLS shutdown. `HTTPConnection` has a timeout of its own for closing,
    // and an evicted client's socket must close at once.
    configuration.shutdownTimeout = .zero
    do {
      context = try NIOSSLContext(configuration: configuration)
    } catch NIOSSLError.failedToLoadPrivateKey {
      throw LoadError(
        isOfKey: true, problem: "the key does not belong to the certificate",
        remedy: "give the key that it was made for, and put the server's own certificate first in its file")
    } catch {
      throw LoadError(
        isOfKey: false, problem: "TLS cannot use this certificate", remedy: "give one for signing with RSA or ECDSA")
    }
  }

  private static func privateKey(_ text: String) throws(LoadError) -> NIOSSLPrivateKey {
    // Without a callback, the library may ask the terminal for a passphrase.
    let key = try? NIOSSLPrivateKey(bytes: PEMText(text).bytes, format: .pem) { (setPassphrase: ([UInt8]) -> Void) in
      setPassphrase([])
    }
    guard let key else {
      throw LoadError(
        isOfKey: true, problem: "no private key can be read from it",
        remedy: "give one in PEM format, without a passphrase")
    }
    return key
  }
}

// MARK: Dates

extension ServerCertificate {
  var isValid: Bool { validFrom <= Self.now && Self.now <= validUntil }

  /// Whether the certificate is valid now, as the rest of a sentence that begins with "the certificate".
  package var validity: String {
    if Self.now < validFrom { return "is not valid before \(Self.dateText(seconds: validFrom))" }
    return isValid ? "is valid until \(expiryText)" : "expired at \(expiryText)"
  }

  /// The alarm if this certificate is invalid or expires soon. Automatic renewal usually comes when a third of the
  /// lifetime is left, so we never warn before the last quarter.
  func alarm(of nodeName: String) -> Alarm? {
    guard isValid else {
      return Alarm(
        .certificateExpiring, "\(nodeName)'s certificate \(validity), so clients refuse HTTPS",
        remedy: "Replace the certificate, unless that host's clock is wrong")
    }
    let lifetime = validUntil - validFrom
    let noticeSeconds = min(lifetime / 4, Self.maximumNoticeSeconds)
    let secondsLeft = validUntil - Self.now
    guard secondsLeft < noticeSeconds else { return nil }
    return Alarm(.certificateExpiring, "\(nodeName)'s certificate expires at \(expiryText)")
  }

  var expiryGauge: Metric {
    Metric(
      name: "unum_certificate_expiry_timestamp_seconds", help: "When the certificate in use expires.",
      isCounter: false, value: Double(validUntil))
  }

  private var expiryText: String { Self.dateText(seconds: validUntil) }

  private static var now: Int { Int(Now.timeOfDay / 1_000_000) }

  private static func dateText(seconds: Int) -> String {
    Timestamp.text(microseconds: UInt64(clamping: seconds) * 1_000_000)
  }
}
