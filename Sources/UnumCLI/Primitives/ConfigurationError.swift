/// An unusable option or variable, with its problem and remedy in one line. The program exits with 64 (`EX_USAGE`).
struct ConfigurationError: Error, Equatable, CustomStringConvertible {
  /// The option as it was given, such as `--bind 10.0.0.300` or `BIND_ADDR=10.0.0.300`.
  var given: String
  var problem: String
  var remedy: String

  var description: String { "\(given): \(problem); \(remedy)" }
}
