import Foundation

/// The environment variables that change a test run. Each begins with `UNUM_`, so that no other tool's variable does.
package enum TestVariable {
  /// The variable's value; nil if it is not set.
  package static func text(_ name: String) -> String? {
    precondition(name.hasPrefix("UNUM_"), "the name of the variable \(name) must begin with UNUM_")
    return ProcessInfo.processInfo.environment[name]
  }

  /// Whether the variable is set to 1.
  package static func isOn(_ name: String) -> Bool { text(name) == "1" }
}
