// The format of a token file: each line has a scope, a token and an optional name.

public import Unum

/// What a token is for. Each scope includes those before it.
package enum AccessScope: String, CaseIterable, Sendable {
  case read, write, admin
}

package struct AccessToken: Equatable, Sendable {
  package var scope: AccessScope
  package var bytes: [UInt8]
  /// The name of the token's owner, as shown in the history.
  package var name: String?

  package init(_ scope: AccessScope, _ bytes: [UInt8], name: String? = nil) {
    self.scope = scope
    self.bytes = bytes
    self.name = name
  }

  /// The shortest secret, in bytes: 128 bits. At a million guesses a second, finding it takes 10^25 years.
  static let minimumSecretSize = 16
  /// The length of the shortest secret in base64.
  package static let minimumLength = 22
  /// The length of the longest token. Longer ones would only make requests longer.
  package static let maximumLength = 256
}

/// Hides the token's bytes, so that printing a configuration does not reveal them.
extension AccessToken: CustomReflectable {
  package var customMirror: Mirror { Mirror(self, children: ["scope": scope]) }
}

/// The secrets that clients send as `Authorization: Bearer <token>` (RFC 6750).
public struct AccessTokens: Sendable {
  package let all: [AccessToken]

  /// The length of the shortest token. A shorter text cannot be a token, so an error may quote it.
  package static let minimumLength = AccessToken.minimumLength

  /// Reads the text of a token file.
  /// - Parameter text: on each line a scope (`read`, `write` or `admin`), a space, and a token of 22 to 256 characters.
  ///   A name of up to 21 characters may follow, which `/history` shows. Each scope includes those before it. Reading
  ///   needs a token only if the file has one with the scope `read`.
  /// - Throws: a `SecretError` if a line is something else, a token stands twice, or there is none.
  public init(text: String) throws(SecretError) { all = try AccessTokens.tokens(in: text) }

  /// The token with the widest scope, for a client that shares the nodes' file.
  package var strongest: String {
    for scope in AccessScope.allCases.reversed() {
      guard let token = all.first(where: { $0.scope == scope }) else { continue }
      return String(decoding: token.bytes, as: UTF8.self)
    }
    return ""
  }

  /// Whether several owners may write, so that `strongest` may be somebody else's. Unnamed tokens count as one owner.
  package var isShared: Bool {
    let writerNames = all.filter { $0.scope != .read }.map(\.name)
    return Set(writerNames).count > 1
  }

  private static let remedy = "write a scope (read, write or admin), a token and perhaps a name on each line"

  package static func tokens(in text: String) throws(SecretError) -> [AccessToken] {
    var tokens: [AccessToken] = []
    var firstLines: [String: Int] = [:]
    for (number, words) in SecretFileParser.lines(in: text) {
      let hasName = words.count == 3
      let hasValidWordCount = words.count == 2 || hasName
      guard let scope = AccessScope(rawValue: words[0]), hasValidWordCount else {
        throw SecretError(problem: "line \(number) is not a scope and a token", remedy: remedy)
      }
      let token = try token(words[1], onLine: number)
      if let firstLine = firstLines.updateValue(number, forKey: words[1]) {
        throw SecretError(
          problem: "line \(number) repeats the token of line \(firstLine)", remedy: "give each line its own token")
      }
      let ownerName = hasName ? try name(words[2], onLine: number) : nil
      tokens.append(AccessToken(scope, token, name: ownerName))
    }
    guard !tokens.isEmpty else { throw SecretError(problem: "has no token", remedy: remedy) }
    return tokens
  }

  private static func token(_ word: String, onLine line: Int) throws(SecretError) -> [UInt8] {
    let token = Array(word.utf8)
    guard token.allSatisfy(isTokenCharacter) else {
      throw SecretError(
        problem: "the token in line \(line) has a character that no request may carry",
        remedy: "use letters, digits and - . _ ~ + / =")
    }
    guard (AccessToken.minimumLength...AccessToken.maximumLength).contains(token.count) else {
      throw SecretError(
        problem: "the token in line \(line) has \(token.count) characters",
        remedy:
          "use \(AccessToken.minimumLength) to \(AccessToken.maximumLength), as from head -c 24 /dev/urandom | base64")
    }
    let minimumHexadecimalDigits = 2 * AccessToken.minimumSecretSize
    if word.allSatisfy(\.isHexDigit), token.count < minimumHexadecimalDigits {
      throw SecretError(
        problem: "the token in line \(line) has \(token.count) hexadecimal digits, of four bits each",
        remedy: "use \(minimumHexadecimalDigits) or more, as from openssl rand -hex 16")
    }
    return token
  }

  /// Parses a token's name. Names appear in the history, so a name must be shorter than any token. Otherwise a second
  /// token, put on the line by mistake, would be published as a name.
  private static func name(_ word: String, onLine line: Int) throws(SecretError) -> String {
    let hasValidCharacters = word.utf8.allSatisfy { isTokenCharacter($0) || $0 == UInt8(ascii: "@") }
    guard hasValidCharacters, word.count < AccessToken.minimumLength else {
      throw SecretError(
        problem: "the word after the token in line \(line) is not a name",
        remedy: "use up to \(AccessToken.minimumLength - 1) letters, digits and - . _ @")
    }
    return word
  }

  /// Whether a token in a request may have this character (RFC 6750, section 2.1).
  private static func isTokenCharacter(_ byte: UInt8) -> Bool {
    byte.isASCIILetter || byte.isASCIIDigit || "-._~+/=".utf8.contains(byte)
  }
}
