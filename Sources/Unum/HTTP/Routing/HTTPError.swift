// A refused request. Each layer throws these, and `HTTPAnswer` turns them into text or problem details.

/// A refused request, and why: one sentence that says what was wrong and how to fix it.
package struct HTTPError: Error, Equatable, Sendable {
  package var status: HTTPStatus
  package var sentence: String
  /// A word in snake_case, by which programs tell errors of one status apart. Unlike the sentence, it never changes.
  package var reason: String?
  package var route: Route
  package var form: Form
  /// The methods that would have been right, for 405.
  package var allow: String?
  /// Seconds after which to try again, for 503.
  package var retryAfter: Int?
  /// The `WWW-Authenticate` challenge, for 401.
  package var challenge: String?

  package init(
    _ status: HTTPStatus, _ sentence: String, reason: String? = nil, route: Route = .other, form: Form = .text,
    allow: String? = nil, retryAfter: Int? = nil
  ) {
    self.status = status
    self.sentence = sentence
    self.reason = reason
    self.route = route
    self.form = form
    self.allow = allow
    self.retryAfter = retryAfter
  }
}
