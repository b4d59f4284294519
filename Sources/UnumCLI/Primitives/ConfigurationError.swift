// What is wrong with an option, in one line: which option, which value, and what to do about it.

/// An option or variable that cannot be used. It ends the program with status 64 (`EX_USAGE` of sysexits).
struct ConfigurationError: Error, Equatable, CustomStringConvertible {
  /// The option as it was given, such as `--bind 10.0.0.300` or `BIND_ADDR=10.0.0.300`.
  var given: String
  /// What is wrong with it.
  var problem: String
  /// What would be right.
  var remedy: String

  var description: String { "\(given): \(problem); \(remedy)" }
}
