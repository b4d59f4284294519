extension Duration {
  /// A deadline that the test must not meet, however slow the machine is. It is longer than a suite's time limit, so it
  /// cannot end a wait that something else should end.
  package static let longerThanAnyTest: Duration = .seconds(3600)
}
