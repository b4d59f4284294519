/// A line on a terminal that shows progress. It appears only after a second, and leaves nothing behind.
struct ProgressBar {
  private let isEnabled: Bool
  private let start: ContinuousClock.Instant
  /// The percentage on the screen; nil until the bar is first drawn.
  private var shownPercent: Int?
  private var isVisible: Bool { shownPercent != nil }

  /// The time after which the bar appears; shorter work needs none.
  private static let delay: Duration = .seconds(1)
  /// The number of cells. Together with the percentage, the bar takes half of a narrow terminal.
  private static let width = 30

  init(isEnabled: Bool, startedAt start: ContinuousClock.Instant) {
    self.isEnabled = isEnabled
    self.start = start
  }

  /// The text that draws the bar for this share of the work; empty if the bar is hidden or has not changed.
  mutating func update(to share: Double, at now: ContinuousClock.Instant) -> String {
    guard isEnabled, now - start >= ProgressBar.delay else { return "" }
    let percent = Int(min(max(share, 0), 1) * 100)
    guard percent != shownPercent else { return "" }
    shownPercent = percent
    let filledCells = percent * ProgressBar.width / 100
    let bar =
      String(repeating: "█", count: filledCells) + String(repeating: "░", count: ProgressBar.width - filledCells)
    return "\r\(bar) \(percent) %"
  }

  /// The text that removes the bar by erasing its line (ECMA-48, EL).
  mutating func end() -> String { isVisible ? "\r\u{1B}[K" : "" }
}
