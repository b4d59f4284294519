extension UnumNode {
  /// The version of Unum, as the first line of the log shows it. <doc:Compatibility> says what may change with each of
  /// its three numbers.
  public static let version = "0.1.0"
}
