// Times and shares as a trace writes them.

internal import UnumCore

extension Instant {
  /// The seconds since the run began, such as `12.345678`.
  var description: String {
    let fraction = String(microseconds % 1_000_000)
    return "\(microseconds / 1_000_000)." + String(repeating: "0", count: 6 - fraction.count) + fraction
  }
}

extension Duration {
  /// The duration in seconds, such as `0.3 s`.
  var formatted: String { "\(inSeconds.withoutTrailingZero) s" }
}

extension Double {
  /// A share of one, to a hundredth of a percent: `12.5 %`.
  var inPercent: String {
    let percent = (self * 10_000).rounded() / 100
    return "\(percent.withoutTrailingZero) %"
  }

  /// The number without a trailing `.0`.
  fileprivate var withoutTrailingZero: String {
    let text = "\(self)"
    return text.hasSuffix(".0") ? String(text.dropLast(2)) : text
  }
}
