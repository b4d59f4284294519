// What rules find. All rules get one collector and go on checking, so that a rule that is left out hides no other.

/// Collects broken rules; only the first counts.
struct Findings {
  /// A broken rule, and how it was broken.
  typealias Finding = (rule: Violation.Rule, detail: String)

  private let ignored: Set<Violation.Rule>
  private(set) var first: Finding?

  /// - Parameter ignored: rules that are left out, to see whether another one finds the same bug.
  init(ignoring ignored: Set<Violation.Rule>) { self.ignored = ignored }

  var isEmpty: Bool { first == nil }

  /// A rule is broken. We build the detail only if we keep it.
  mutating func broken(_ rule: Violation.Rule, _ detail: @autoclosure () -> String) {
    guard first == nil, !ignored.contains(rule) else { return }
    first = (rule, detail())
  }
}
