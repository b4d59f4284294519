/// What the machine that runs the tests can do.
package enum TestMachine {
  /// The condition for tests that need Linux; each gives its own reason.
  package static var isLinux: Bool {
    #if os(Linux)
      return true
    #else
      return false
    #endif
  }
}
