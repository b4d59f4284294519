// The parameters `wait=` and `timeout=` of a write.

package import UnumCore

/// How a client wants to wait for copies of its write.
package struct CopiesWanted: Equatable, Sendable {
  package var goal: CopyGoal
  package var time: Duration

  /// The default timeout: short enough for people to wait, and long enough to notice dead members.
  static let usualTime: Duration = .seconds(2)

  /// Reads how many members must hold a write before it is answered, and how long to wait for them.
  static func of(_ target: RequestTarget, form: Form) throws(HTTPError) -> CopiesWanted? {
    guard let text = target.parameter("wait") else {
      guard target.parameter("timeout") == nil else {
        throw HTTPError(
          .badRequest, "Nothing was written: timeout= is for copies; say how many too, as in wait=majority.",
          route: .set, form: form)
      }
      return nil
    }
    guard let goal = goal(text) else {
      throw HTTPError(
        .badRequest,
        "Nothing was written: wait= is majority, all or a number of members, and \"\(ForeignText.visible(text))\" is not.",
        route: .set, form: form)
    }
    guard let limit = target.parameter("timeout") else {
      return CopiesWanted(goal: goal, time: usualTime)
    }
    guard let time = WaitTime.parse(limit) else {
      throw HTTPError(
        .badRequest,
        "Nothing was written: timeout= is a time of at most \(WaitTime.longest.inWords), as in 2s or 500ms, and "
          + "\"\(ForeignText.visible(limit))\" is not.", route: .set, form: form)
    }
    return CopiesWanted(goal: goal, time: time)
  }

  /// Reads `majority`, `all` or a number of members; nil for anything else.
  private static func goal(_ text: String) -> CopyGoal? {
    switch text {
    case "majority": .majority
    case "all": .all
    default: Int(text).flatMap { $0 > 0 && text.utf8.allSatisfy { $0 != 0x2B } ? CopyGoal.count($0) : nil }
    }
  }
}
