import NIOCore
import NIOSSL
import Unum
import UnumCore
import UnumText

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

  /// The end of the certificate's validity, in UTC, as in RFC 3339.
  public let expiry: String
  let context: NIOSSLContext
  /// Gauges for the start and end of validity. Alerts need both, because some certificates last hours and others years.
  let metrics: [Metric]

  /// Checks that the certificate is valid now, and that the key belongs to it.
  /// - Parameters:
  ///   - chain: in PEM format: the server's certificate, and then those of intermediate authorities.
  ///   - key: in PEM format, without a passphrase.
  public init(chain: String, key: String) throws(LoadError) {
    guard let chain = try? NIOSSLCertificate.fromPEMBytes(Array(chain.utf8)), let own = chain.first else {
      throw LoadError(isOfKey: false, problem: "no certificate can be read from it", remedy: "give one in PEM format")
    }
    try Self.checkDates(of: own)
    expiry = Self.text(seconds: own.notValidAfter)
    metrics = [
      Metric(
        name: "unum_certificate_start_timestamp_seconds", help: "When the certificate in use became valid.",
        isCounter: false, value: Double(own.notValidBefore)),
      Metric(
        name: "unum_certificate_expiry_timestamp_seconds", help: "When the certificate in use expires.",
        isCounter: false, value: Double(own.notValidAfter)),
    ]
    var configuration = TLSConfiguration.makeServerConfiguration(
      certificateChain: chain.map { .certificate($0) }, privateKey: .privateKey(try Self.privateKey(key)))
    // RFC 8996 forbids the older versions.
    configuration.minimumTLSVersion = .tlsv12
    configuration.applicationProtocols = ["http/1.1"]
    // `HTTPConnection` decides how long a client has to close, and an evicted one must lose its socket at once.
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
    let key = try? NIOSSLPrivateKey(bytes: Array(text.utf8), format: .pem) { (give: ([UInt8]) -> Void) in give([]) }
    guard let key else {
      throw LoadError(
        isOfKey: true, problem: "no private key can be read from it",
        remedy: "give one in PEM format, without a passphrase")
    }
    return key
  }

  private static func checkDates(of certificate: NIOSSLCertificate) throws(LoadError) {
    let now = Int(Now.timeOfDay / 1_000_000)
    let from = certificate.notValidBefore
    let until = certificate.notValidAfter
    guard now < from || now > until else { return }
    let fault = now < from ? "is not valid before \(text(seconds: from))" : "expired at \(text(seconds: until))"
    throw LoadError(
      isOfKey: false, problem: "the certificate \(fault)", remedy: "get another, or correct this machine's clock")
  }

  private static func text(seconds: Int) -> String {
    Timestamp.text(microseconds: UInt64(clamping: seconds) * 1_000_000)
  }
}
