/// Collects broken rules; only the first counts. Checks go on after a finding, so that an ignored rule hides no other.
struct ViolationCollector {
  /// A broken rule, and how it was broken.
  typealias Finding = (rule: ViolationError.Rule, detail: String)

  private let ignored: Set<ViolationError.Rule>
  private(set) var first: Finding?

  init(ignoring ignored: Set<ViolationError.Rule>) { self.ignored = ignored }

  var isEmpty: Bool { first == nil }

  /// Records a broken rule, unless it is ignored or not the first. The detail is built only if it is recorded.
  mutating func broken(_ rule: ViolationError.Rule, _ detail: @autoclosure () -> String) {
    guard first == nil, !ignored.contains(rule) else { return }
    first = (rule, detail())
  }
}
