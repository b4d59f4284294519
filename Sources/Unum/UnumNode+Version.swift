extension UnumNode {
  /// The version of Unum, as the first line of the log shows it. Versions are semantic: before 1.0 the wire format may
  /// change with the second number.
  public static let version = "0.1.0"
}
