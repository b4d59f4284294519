// Which requests a client may make: tokens, each with a scope.
//
// A client sends its token with each request (RFC 6750), and the node compares it with those that it knows. Without any
// tokens, everybody may do everything, as a node on a trusted network always did. Rejected: names and passwords (nobody
// remembers a password for an integer, and a slow hash of it would cost a thousand writes), and sessions (a node keeps
// nothing about its clients, and clients switch nodes all the time).

import UnumCore

/// What a token is for. Each scope includes those before it.
package enum AccessScope: String, CaseIterable, Sendable {
  case read, write, admin

  fileprivate var rights: AccessRights {
    switch self {
    case .read: [.read]
    case .write: [.read, .notify, .write]
    case .admin: .all
    }
  }
}

/// What a client may do.
struct AccessRights: OptionSet, Equatable, Sendable {
  let rawValue: UInt8

  static let read = AccessRights(rawValue: 1)
  static let notify = AccessRights(rawValue: 2)
  static let write = AccessRights(rawValue: 4)
  static let admin = AccessRights(rawValue: 8)
  static let all: AccessRights = [.read, .notify, .write, .admin]
}

/// A token, with what it allows.
package struct AccessToken: Equatable, Sendable {
  package var scope: AccessScope
  package var bytes: [UInt8]

  package init(_ scope: AccessScope, _ bytes: [UInt8]) { (self.scope, self.bytes) = (scope, bytes) }

  /// The shortest secret, in bytes: 128 bits. At a million guesses a second, finding it takes 10^25 years.
  static let shortestSecret = 16
  /// The length of the shortest secret in base64.
  package static let shortest = 22
  /// The longest token. Longer ones would only make requests longer.
  package static let longest = 256
}

/// Printing a configuration must not reveal the tokens.
extension AccessToken: CustomReflectable {
  package var customMirror: Mirror { Mirror(self, children: ["scope": scope]) }
}

/// The tokens of one node, and what clients may do without one.
package struct AccessRules: Equatable, Sendable {
  private let tokens: [AccessToken]
  private let opensNotify: Bool
  /// What a client may do without a token.
  private var open: AccessRights
  /// Verifies that a notify comes from a member; nil if this node has no key.
  private var signatures: NotifySignatures?

  /// - Parameters:
  ///   - tokens: the tokens that the node accepts; nil if it requires none.
  ///   - opensNotify: whether anybody may post a stamp to this node, as nodes without tokens do.
  package init(tokens: [AccessToken]? = nil, opensNotify: Bool = false) {
    self.tokens = tokens ?? []
    // An operator who hands out read tokens wants to keep other readers out.
    let isReadOpen = !self.tokens.contains { $0.scope == .read }
    var open: AccessRights = isReadOpen ? [.read] : []
    if opensNotify { open.insert(.notify) }
    self.open = tokens == nil ? .all : open
    self.opensNotify = opensNotify
  }

  /// The same rules for a node with these keys: members' notifies need no token, and anybody else's do, even if writes
  /// need none.
  func accepting(_ signatures: NotifySignatures?) -> AccessRules {
    var rules = self
    rules.signatures = signatures
    if signatures?.areRequired == true, !opensNotify { rules.open.remove(.notify) }
    return rules
  }

  /// Whether anybody may change the value.
  package var isOpen: Bool { !open.isDisjoint(with: [.write, .notify]) }

  /// What a client may do.
  /// - Parameter fields: the values of its Authorization fields.
  func rights(_ fields: [String]) -> AccessRights { open.union(rightsOfToken(in: fields)) }

  /// Whether this is a notify that a member has signed.
  func isSigned(_ command: Command, _ signature: String?) -> Bool {
    guard case .notify(let stamp, let lineage, let notifier) = command, let signature else { return false }
    return signatures?.accept(signature, for: stamp, lineage, by: notifier) ?? false
  }

  /// What the token in these fields allows; nothing if there is none, or the node does not know it.
  private func rightsOfToken(in fields: [String]) -> AccessRights {
    guard fields.count == 1, let token = AccessRules.token(in: fields[0]) else { return [] }
    // Compare every byte of every token, or the timing would reveal how much of a guess is right.
    return tokens.reduce([]) { $0.union(AccessRules.isEqual($1.bytes, token) ? $1.scope.rights : []) }
  }

  /// Why a request is refused; nil if it is not.
  /// - Parameter fields: the values of its Authorization fields.
  func httpError(for request: RoutedRequest, _ rights: AccessRights, _ fields: [String]) -> HTTPError? {
    guard let needed = request.command.needed, !rights.contains(needed) else { return nil }
    let scope = AccessScope.allCases.first { $0.rights.contains(needed) } ?? .admin
    var httpError = AccessRules.tokenMissing(scope, request.command.route, form: request.form)
    if needed == .notify, signatures != nil {
      httpError.sentence =
        "No member signed this with a key of this node; write with /set, or see --open-notify. " + httpError.sentence
    }
    guard !fields.isEmpty else { return httpError }
    if rightsOfToken(in: fields).isEmpty {
      httpError.sentence = "This node does not know the token that came with this request. " + httpError.sentence
      httpError.challenge? += ", error=\"invalid_token\""
    } else {
      httpError.status = .forbidden
      httpError.challenge? += ", error=\"insufficient_scope\", scope=\"\(scope.rawValue)\""
    }
    return httpError
  }

  /// Says that a request needs a token of this scope.
  static func tokenMissing(_ scope: AccessScope, _ route: Route, form: Form) -> HTTPError {
    var httpError = HTTPError(
      .unauthorized,
      "This needs a token with the scope \(scope.rawValue), as in curl -H 'Authorization: Bearer <token>'.",
      route: route, form: form)
    httpError.challenge = "Bearer realm=\"unum\""
    return httpError
  }

  /// The error for a read-only client that has seen a stamp that this node does not hold yet.
  static func cannotSupply(_ seen: Stamp, _ route: Route, form: Form) -> HTTPError {
    HTTPError(
      .unavailable,
      "This node does not hold generation \(seen.generation) yet, and only a client with a token for writing may supply it: "
        + "try again, or ask another node.", route: route, form: form, retryAfter: 1)
  }

  /// The token in the value of an Authorization field (RFC 6750, section 2.1); nil if it has none.
  private static func token(in field: String) -> [UInt8]? {
    let words = field.utf8.split(separator: UInt8(ascii: " "))
    guard words.count == 2, String(words[0])?.lowercased() == "bearer" else { return nil }
    return Array(words[1])
  }

  /// Compares in a time that depends only on the lengths.
  private static func isEqual(_ one: [UInt8], _ other: [UInt8]) -> Bool {
    one.count == other.count && zip(one, other).reduce(0) { $0 | ($1.0 ^ $1.1) } == 0
  }
}

extension Command {
  /// The rights that this command needs; nil if it is open to everybody.
  var needed: AccessRights? {
    switch self {
    case .get, .poll, .watch, .members, .metrics, .summary, .page: .read
    case .set, .setBody: .write
    case .notify: .notify
    case .trace: .admin
    // Orchestrators have no tokens, and the description of the interface is no secret.
    case .livez, .readyz, .openapi, .lockedPage, .options: nil
    }
  }
}

/// The rules of a running node, which may change. Used only on the loop of its table.
final class CurrentAccess {
  var rules: AccessRules

  init(_ rules: AccessRules) { self.rules = rules }
}
