// The reasons of HTTP errors. The server derives an error's status and first words from its reason, and the client
// decides by the reason what to do next. Neither of them reads a sentence.

/// Why a node has refused a request. The raw value is the `reason` in the problem details (RFC 9457).
@nonexhaustive public enum ErrorReason: String, CaseIterable, Codable, Sendable {
  /// The request is malformed, or has a value that cannot be used.
  case badRequest = "bad_request"
  /// The route has no parameter of this name.
  case unknownParameter = "unknown_parameter"
  /// The request has an `Idempotency-Key`, which Unum does not support.
  case idempotencyKey = "idempotency_key"
  /// A notify's generation is above the ceiling that the node's clock sets.
  case generationTooHigh = "generation_too_high"
  /// There is no such route.
  case notFound = "not_found"
  /// The route does not take this method.
  case methodNotAllowed = "method_not_allowed"
  /// The body is too large.
  case tooLarge = "too_large"
  /// The URL is too long.
  case urlTooLong = "url_too_long"
  /// The header fields are too large, or too many.
  case headersTooLarge = "headers_too_large"
  /// The request has another `Expect` than `100-continue`.
  case expectationFailed = "expectation_failed"
  /// The request is neither HTTP/1.1 nor HTTP/1.0.
  case otherProtocol = "other_protocol"
  /// A browser has used a host name that the node does not allow.
  case otherHost = "other_host"
  /// The value is not the one that `/check` asked for.
  case checkFailed = "check_failed"

  /// The token is missing or unknown.
  case tokenNeeded = "token_needed"
  /// None of the node's keys decrypts the notify.
  case otherKey = "other_key"
  /// The client may not do this: its token's scope is too narrow, or it is a browser or on another machine.
  case forbidden
  /// The node takes tokens from other machines only over TLS.
  case tlsNeeded = "tls_needed"
  /// The node does not belong to the cluster that the request names.
  case otherCluster = "other_cluster"

  /// The request did not arrive in time.
  case tooSlow = "too_slow"
  /// The node is behind the stamp in `seen=`.
  case behind
  /// The write was long on its way, or its connection is older than a stall of the node. So its client may have given
  /// up.
  case stalled

  /// See ``StoreError/Code/noSize``.
  case noSize = "no_size"
  /// See ``StoreError/Code/noVoters``.
  case noVoters = "no_voters"
  /// See ``StoreError/Code/conditionFailed``.
  case conditionFailed = "condition_failed"
  /// See ``StoreError/Code/overflow``.
  case overflow
  /// See ``StoreError/Code/timerRunning``.
  case timerRunning = "timer_running"
  /// See ``StoreError/Code/notAgreed``.
  case notAgreed = "not_agreed"
  /// See ``StoreError/Code/notReady``.
  case notReady = "not_ready"
  /// The node has too many connections or waiting requests.
  case overloaded
  /// See ``StoreError/Code/aboveCeiling``.
  case aboveCeiling = "above_ceiling"
  /// See ``StoreError/Code/noQuorum``.
  case noQuorum = "no_quorum"
  /// See ``StoreError/Code/notBootstrapped``.
  case notBootstrapped = "not_bootstrapped"
  /// See ``StoreError/Code/noSeat``.
  case noSeat = "no_seat"
  /// See ``StoreError/Code/disksLost``.
  case disksLost = "disks_lost"
  /// See ``StoreError/Code/timeout``.
  case timeout
  /// See ``StoreError/Code/belowKnown``.
  case belowKnown = "below_known"
  /// See ``StoreError/Code/tooFewCopies``.
  case tooFewCopies = "too_few_copies"
  /// See ``StoreError/Code/overwritten``.
  case overwritten
  /// See ``StoreError/Code/unknown``.
  case unknown

  /// The HTTP status of an error with this reason. Only `/check` lets its client choose another.
  package var status: Int {
    switch self {
    case .badRequest, .unknownParameter, .idempotencyKey, .generationTooHigh, .noSize, .noVoters: 400
    case .tokenNeeded, .otherKey: 401
    case .forbidden, .tlsNeeded: 403
    case .notFound: 404
    case .methodNotAllowed: 405
    case .tooSlow: 408
    case .otherCluster, .overflow, .timerRunning, .notAgreed, .overwritten: 409
    case .conditionFailed: 412
    case .tooLarge: 413
    case .urlTooLong: 414
    case .expectationFailed: 417
    case .otherHost: 421
    case .headersTooLarge: 431
    case .checkFailed, .behind, .stalled, .notReady, .overloaded, .aboveCeiling, .noQuorum, .notBootstrapped,
      .noSeat, .disksLost, .timeout, .belowKnown:
      503
    case .tooFewCopies, .unknown: 504
    case .otherProtocol: 505
    }
  }

  /// The first words of the error's message.
  package var outcome: Explanation.Outcome {
    switch self {
    case .tooFewCopies: .written
    case .overwritten: .overwritten
    case .unknown: .unknown
    case .idempotencyKey, .generationTooHigh, .stalled, .noSize, .conditionFailed, .overflow, .timerRunning, .notAgreed,
      .aboveCeiling:
      .notWritten
    case .checkFailed: .failed
    default: .nothingDone
    }
  }

  /// The code by which the libraries report this reason.
  package var code: StoreError.Code {
    switch self {
    case .badRequest: .invalid
    case .noSize: .noSize
    case .noVoters: .noVoters
    case .conditionFailed: .conditionFailed
    case .overflow: .overflow
    case .timerRunning: .timerRunning
    case .notAgreed: .notAgreed
    case .notReady: .notReady
    case .overloaded: .overloaded
    case .aboveCeiling: .aboveCeiling
    case .noQuorum: .noQuorum
    case .notBootstrapped: .notBootstrapped
    case .noSeat: .noSeat
    case .disksLost: .disksLost
    case .timeout: .timeout
    case .belowKnown: .belowKnown
    case .tooFewCopies: .tooFewCopies
    case .overwritten: .overwritten
    case .unknown: .unknown
    case .unknownParameter, .idempotencyKey, .generationTooHigh, .notFound, .methodNotAllowed, .tooLarge, .urlTooLong,
      .headersTooLarge, .expectationFailed, .otherProtocol, .otherHost, .checkFailed, .tokenNeeded, .otherKey,
      .forbidden, .tlsNeeded, .otherCluster, .tooSlow, .behind, .stalled:
      .refused
    }
  }
}

extension StoreError.Code {
  /// The reason with which a node reports an error of this code.
  package var reason: ErrorReason {
    switch self {
    case .invalid: .badRequest
    case .noSize: .noSize
    case .noVoters: .noVoters
    case .conditionFailed: .conditionFailed
    case .overflow: .overflow
    case .timerRunning: .timerRunning
    case .notAgreed: .notAgreed
    case .notReady: .notReady
    case .overloaded: .overloaded
    case .aboveCeiling: .aboveCeiling
    case .noQuorum: .noQuorum
    case .notBootstrapped: .notBootstrapped
    case .noSeat: .noSeat
    case .disksLost: .disksLost
    case .timeout: .timeout
    case .belowKnown: .belowKnown
    case .tooFewCopies: .tooFewCopies
    case .overwritten: .overwritten
    case .unknown: .unknown
    // A node cancels a request when it stops. Only clients make the other two.
    case .cancelled, .refused, .unavailable: .notReady
    }
  }
}
