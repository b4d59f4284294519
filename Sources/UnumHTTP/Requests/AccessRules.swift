// Which requests a client may make: tokens, each with a scope.
//
// A client sends its token with each request (RFC 6750). Without any tokens, nearby clients may do everything. There
// are no passwords, whose slow hash would take as long as a thousand writes, and no sessions, since clients often
// switch nodes.

import Unum

extension AccessScope {
  fileprivate var rights: AccessRights {
    switch self {
    case .read: [.read]
    case .write: [.read, .notify, .write]
    case .admin: .all
    }
  }
}

/// The tokens of one node, and what clients may do without one.
struct AccessRules: Equatable, Sendable {
  private let tokens: [AccessToken]
  private let anonymousRights: AccessRights

  /// Without `tokens` everything is open.
  init(tokens: AccessTokens?) {
    self.tokens = tokens?.all ?? []
    guard let tokens else {
      anonymousRights = .all
      return
    }
    // An operator who hands out read tokens wants to keep other readers out.
    let hasReadTokens = tokens.all.contains { $0.scope == .read }
    anonymousRights = hasReadTokens ? [] : .read
  }

  var hasTokens: Bool { anonymousRights != .all }

  var rightsWithoutToken: AccessRights { rights([]) }

  /// The rights of a client with these Authorization values. If `requiresSignedNotifies`, an unsigned notify needs a
  /// token, even if writes need none.
  func rights(_ authorization: [String] = [], requiresSignedNotifies: Bool = false) -> AccessRights {
    var rights = anonymousRights
    if requiresSignedNotifies { rights.remove(.notify) }
    return rights.union(rightsOfToken(in: authorization))
  }

  /// Whether these Authorization values have one of this node's tokens.
  func knowsToken(in authorization: [String]) -> Bool { !rightsOfToken(in: authorization).isEmpty }

  /// The rights of the token in these Authorization values; none for a missing or unknown token.
  private func rightsOfToken(in authorization: [String]) -> AccessRights {
    guard authorization.count == 1, let token = AccessRules.token(in: authorization[0]) else { return [] }
    // Compare every byte of every token, or the timing would reveal how much of a guess is right.
    var rights: AccessRights = []
    for candidate in tokens where AccessRules.constantTimeEquals(candidate.bytes, token) {
      rights.formUnion(candidate.scope.rights)
    }
    return rights
  }

  /// The name of the token in these Authorization values, if it has one. The search does not take constant time, so use
  /// it only for clients that are already authorized.
  func nameOfToken(in authorization: [String]) -> String? {
    guard authorization.count == 1, let token = AccessRules.token(in: authorization[0]) else { return nil }
    return tokens.first { $0.name != nil && AccessRules.constantTimeEquals($0.bytes, token) }?.name
  }

  /// The error for a client with these Authorization values that lacks a right.
  func problem(for needed: AccessRights, _ authorization: [String], hasKeys: Bool) -> RouteError {
    let narrowestScope = AccessScope.allCases.first { $0.rights.contains(needed) }
    let scope = (narrowestScope ?? .admin).rawValue
    let hasToken = authorization.contains { Self.token(in: $0) != nil }
    let isTokenKnown = knowsToken(in: authorization)
    let reason: ErrorReason = isTokenKnown ? .forbidden : .tokenNeeded
    let example = hasToken ? nil : "Send it as in curl -H 'Authorization: Bearer <token>'"
    var problem = RouteError(reason, "this needs a token with the scope \(scope)", remedy: example)
    if needed == .notify, hasKeys {
      let cause = "/notify needs a member's signature, or a token with the scope \(scope)"
      problem = RouteError(reason, cause, remedy: "Use /set")
    }
    var challenge = "Bearer realm=\"unum\""
    if isTokenKnown {
      challenge += ", error=\"insufficient_scope\", scope=\"\(scope)\""
    } else if !authorization.isEmpty {
      problem = RouteError(reason, "this node refused the token", remedy: "Use a current one with the scope \(scope)")
      challenge += ", error=\"invalid_token\""
    }
    problem.fields = ["WWW-Authenticate": challenge]
    return problem
  }

  /// The token in the value of an Authorization field (RFC 6750, section 2.1); nil if it has none.
  static func token(in field: String) -> [UInt8]? {
    let words = Array(field.utf8).split(separator: UInt8(ascii: " "))
    guard words.count == 2, String(decoding: words[0], as: UTF8.self).matches("bearer") else { return nil }
    return Array(words[1])
  }

  /// Compares in a time that depends only on the lengths.
  private static func constantTimeEquals(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    guard one.count == other.count else { return false }
    var differingBits: UInt8 = 0
    for (byte, otherByte) in zip(one, other) { differingBits |= byte ^ otherByte }
    return differingBits == 0
  }
}
