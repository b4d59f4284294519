// The meaning of a request, apart from how HTTP spells it.

package import UnumCore

/// What a client wants.
package enum Command: Equatable, Sendable {
  case get
  /// The value, as soon as the stamp is greater than this one; or "not modified" after this time.
  case poll(after: Stamp, for: Duration)
  /// Each new value after this stamp, and other news if the client wants it.
  case watch(after: Stamp?, News)
  case set(Int64)
  /// A write whose target has no value. The body may have it.
  case setBody
  case notify(Stamp, Lineage = .unknown, by: String)
  case members
  case livez
  case readyz
  case metrics
  /// An overview, for people at a terminal or in a browser.
  case summary, page
  /// The page without data, for a client that has yet to give a token.
  case lockedPage
  case openapi
  /// What the node did lately.
  case trace(ReplayWanted)
  /// The methods that a path takes.
  case options([String])

  /// What a watcher wants to hear about besides the value.
  package struct News: OptionSet, Sendable {
    package let rawValue: UInt8
    package init(rawValue: UInt8) { self.rawValue = rawValue }
    package static let members = News(rawValue: 1)
    /// The lines of the log.
    package static let log = News(rawValue: 2)
  }

  package var route: Route {
    switch self {
    case .get, .poll: .get
    case .watch: .watch
    case .set, .setBody: .set
    case .notify: .notify
    case .members: .members
    case .livez: .livez
    case .readyz: .readyz
    case .metrics: .metrics
    case .summary, .page, .lockedPage: .summary
    case .openapi: .openapi
    case .trace: .trace
    case .options: .other
    }
  }
}
