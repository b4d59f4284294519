// Keeps `swift test` short: a few suites simulate for longer than all other tests take together.

import Foundation
import TestHelpers
import Testing

extension Trait where Self == ConditionTrait {
  /// For a suite that computes for ten seconds or more. The step `trials` of `.ci/run` runs the files that use it, so
  /// the suite still runs for every change.
  static var long: Self {
    .enabled(if: TestVariable.isOn("UNUM_LONG"), "It takes long; UNUM_LONG=1 runs it.")
  }
}
