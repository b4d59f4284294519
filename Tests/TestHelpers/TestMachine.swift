/// What the machine that runs the tests can do.
package enum TestMachine {
  /// The one condition for all tests that need Linux; each gives its own reason. The compiler decides it, so that no
  /// test is skipped on a Linux that lacks something: there the test fails.
  package static var isLinux: Bool {
    #if os(Linux)
      return true
    #else
      return false
    #endif
  }
}
