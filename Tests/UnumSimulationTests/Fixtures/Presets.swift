// Settings and networks that several suites use.

import UnumCore
import UnumSimulation

extension Settings {
  /// The defaults without the periodic reports, which are most of an idle node's work.
  static var withoutReports: Settings {
    var settings = Settings()
    settings.reportInterval = .zero
    return settings
  }

  /// The SWIM paper's settings, as far as possible: one direct ping, one round of helpers, only the shuffled list, no
  /// local health, and nothing else that would reveal a failure.
  static var plainSwim: Settings {
    var settings = Settings.withoutReports
    settings.probesInOrder = false
    settings.directPingOffsets = [.zero]
    settings.indirectPingOffsets = [.milliseconds(150)]
    settings.maximumLocalHealth = 0
    settings.notifyFanout = 0
    return settings
  }
}

/// Seed lists. Each inner array stands for one DNS name, and holds the hosts that the name resolves to.
extension [[Int]] {
  /// One name for each of these hosts.
  static func hosts(_ hosts: Int...) -> [[Int]] { hosts.map { [$0] } }
}
