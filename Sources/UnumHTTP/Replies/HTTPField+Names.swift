// The header fields that swift-http-types has no names for.

import HTTPTypes
import Unum

extension HTTPField.Name {
  /// On every answer, so that a client can tell a ready node's answer from anything else.
  static let unumState = known("Unum-State")
  /// The name of the cluster that a stamp belongs to.
  static let unumCluster = known("Unum-Cluster")
  static let unumSignature = known(NotifySignatures.field)
  static let idempotencyKey = known("Idempotency-Key")
  static let lastEventID = known("Last-Event-ID")
  static let prefer = known("Prefer")
  static let referrerPolicy = known("Referrer-Policy")
  /// Keeps nginx from holding back a stream.
  static let buffering = known("X-Accel-Buffering")

  private static func known(_ text: String) -> HTTPField.Name {
    guard let name = HTTPField.Name(text) else { preconditionFailure("\(text) is not the name of a field") }
    return name
  }
}
