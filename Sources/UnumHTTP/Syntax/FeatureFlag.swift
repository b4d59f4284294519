// The value as OpenFeature flags. Providers do not convert between types, so each representation has its own key.

import Crypto
import NIOCore
import Unum
import UnumText

enum FeatureFlag: Hashable, Sendable {
  case value, text, on, rollout
  case bit(Int)

  static let all = [value, text, on, rollout] + (0..<64).map(bit)
  private static let byKey = Dictionary(uniqueKeysWithValues: all.map { ($0.key, $0) })

  static func named(_ key: String) -> FeatureFlag? { byKey[key] }

  var key: String {
    switch self {
    case .value: "value"
    case .text: "text"
    case .on: "on"
    case .rollout: "rollout"
    case .bit(let number): "bit-\(number)"
    }
  }

  /// Returns the flag's value, or why it has none. Only a partial rollout reads the request's body.
  func evaluate(_ integer: Int64, for body: ByteBuffer?) -> FlagEvaluation {
    switch self {
    case .value: return FlagEvaluation(key: key, value: .integer(integer), variant: String(integer), reason: "STATIC")
    case .text:
      return FlagEvaluation(key: key, value: .text(String(integer)), variant: String(integer), reason: "STATIC")
    case .on: return FlagEvaluation(key, isOn: integer != 0)
    case .bit(let number): return FlagEvaluation(key, isOn: integer.isBitSet(number))
    // For a rollout, the integer is the percentage of users who get the feature.
    case .rollout where integer <= 0: return FlagEvaluation(key, isOn: false)
    case .rollout where integer >= 100: return FlagEvaluation(key, isOn: true)
    case .rollout: return evaluateRollout(at: integer, for: body)
    }
  }

  /// Evaluates a partial rollout for the user that the body names.
  private func evaluateRollout(at percentage: Int64, for body: ByteBuffer?) -> FlagEvaluation {
    let example = #"as in {"context":{"targetingKey":"1234"}}"#
    // Responses are cached by their error code, so both faults of the syntax share one text.
    var syntaxAdvice: String { "The body must be JSON in UTF-8, \(example)." }
    // People who try a flag with curl send no body, which counts as no context.
    var request = "{}"
    if let body, body.readableBytes > 0 {
      // Replacing the bad bytes would put different users into one bucket.
      guard let text = TextFile.text(from: body.readableBytesView) else {
        return FlagEvaluation(key, error: "PARSE_ERROR", syntaxAdvice)
      }
      request = text
    }
    guard let parsed = JSON.value(FlagEvaluationRequest.self, from: request) else {
      let isJSON = JSON.value(AnyJSON.self, from: request) != nil
      guard isJSON else { return FlagEvaluation(key, error: "PARSE_ERROR", syntaxAdvice) }
      return FlagEvaluation(
        key, error: "INVALID_CONTEXT", "The context must be an object, and its targetingKey a string, \(example).")
    }
    guard let target = parsed.context?.targetingKey, !target.isEmpty else {
      return FlagEvaluation(key, error: "TARGETING_KEY_MISSING", "A rollout needs a targetingKey, such as a user's ID.")
    }
    return FlagEvaluation(key, isOn: FeatureFlag.bucket(of: target) < percentage, reason: "SPLIT")
  }

  /// A user's rollout bucket: the first four bytes of the key's SHA-256, big-endian, modulo 100. The guide promises
  /// this, and a change would move users between groups. There are faster hashes, but every language has this one.
  private static func bucket(of target: String) -> Int64 {
    let digest = SHA256.hash(data: Array(target.utf8))
    let leadingNumber: Int64 = digest.prefix(4).reduce(0) { number, byte in (number << 8) | Int64(byte) }
    return leadingNumber % 100
  }
}

extension Int64 {
  /// Whether this bit is 1. Bit 0 is the least significant.
  func isBitSet(_ bit: Int) -> Bool { (self >> bit) & 1 == 1 }
}

/// The part of a request that a rollout needs. A context may have any other attributes.
private struct FlagEvaluationRequest: Decodable {
  struct Context: Decodable { var targetingKey: String? }
  var context: Context?
}

/// The metadata of a result in the OpenFeature Remote Evaluation Protocol (OFREP). It tells an application how far it
/// can trust the flag. SDKs show the application this metadata, but not our response headers.
struct FeatureFlagMetadata: Encodable {
  /// The node's state, as in `Unum-State`.
  let state: Readiness
  let generation: UInt64
}

/// OFREP's result for one flag: a value or an error.
struct FlagEvaluation: Encodable {
  enum Value: Encodable {
    case integer(Int64)
    case text(String)
    case boolean(Bool)

    func encode(to encoder: any Encoder) throws {
      switch self {
      case .integer(let value): try value.encode(to: encoder)
      case .text(let value): try value.encode(to: encoder)
      case .boolean(let value): try value.encode(to: encoder)
      }
    }
  }

  /// The flag's key; nil for an error that concerns all flags.
  var key: String?
  var value: Value?
  /// The name of the value. The protocol calls it optional, but Python's provider needs it.
  var variant: String?
  var reason: String?
  var errorCode: String?
  var errorDetails: String?
  var metadata: FeatureFlagMetadata?
}

extension FlagEvaluation {
  /// The variant or the error code. Together with the flag and the stamp, it determines the whole response.
  var outcome: String { variant ?? errorCode ?? "" }

  func with(_ metadata: FeatureFlagMetadata) -> FlagEvaluation {
    var evaluation = self
    evaluation.metadata = metadata
    return evaluation
  }

  init(_ key: String, isOn: Bool, reason: String = "STATIC") {
    let variant = isOn ? "on" : "off"
    self.init(key: key, value: .boolean(isOn), variant: variant, reason: reason)
  }

  /// A failed evaluation, with one of OpenFeature's error codes.
  init(_ key: String?, error: String, _ details: String) {
    self.init(key: key, errorCode: error, errorDetails: details)
  }
}
