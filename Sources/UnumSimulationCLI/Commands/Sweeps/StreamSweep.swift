// The trade-off between the lag and the traffic of a stream of writes, each on a random node, for several ways to push.

import UnumCore
import UnumSimulation

enum StreamSweep {
  /// One row: a way to push, and the cluster and the stream that it is measured with.
  struct Point {
    var settings: Settings
    var hosts: Int
    /// The share of the datagrams that get lost.
    var loss: Double
    var writesPerSecond: Int
  }

  static let columns: [String] = [
    "direct mail", "fanout", "neighbours", "pushes a second", "nodes", "loss", "writes a second", "uninformed",
    "median ms", "99 % ms", "packets", "bytes",
  ]

  /// The defaults, and then fan-out alone, with the default and with smaller budgets.
  private static let variants: [Settings] = [
    Settings(),
    fanOut(to: 4, neighbours: 2, rate: 800),
    fanOut(to: 4, neighbours: 0, rate: 100),
    fanOut(to: 4, neighbours: 0, rate: 800),
    fanOut(to: 4, neighbours: 1, rate: 800),
    fanOut(to: 3, neighbours: 2, rate: 600),
    fanOut(to: 2, neighbours: 2, rate: 400),
  ]

  /// A stream lasts this long, so that the burst of the rate limit hardly counts.
  private static let seconds: Int = 10
  /// Faster streams end sooner: more writes cost minutes, and do not move the 99th percentile.
  private static let maximumWrites: Int = 2000

  static var points: [Point] {
    var points: [Point] = []
    for settings in variants {
      for hosts in [5, 20, 50] {
        for loss in [0, 0.2] {
          points += [10, 50, 200, 1000].map { Point(settings: settings, hosts: hosts, loss: loss, writesPerSecond: $0) }
        }
      }
    }
    return points
  }

  /// Measures one point, and returns a cell for each of `columns`.
  static func row(for point: Point) throws(ViolationError) -> [String] {
    let settings = point.settings
    let experiment = Experiment(hosts: point.hosts, conditions: .lan(loss: point.loss), settings: settings)
    let writes = min(seconds * point.writesPerSecond, maximumWrites)
    let result = try experiment.stream(writes, perSecond: Double(point.writesPerSecond))

    let counts = [settings.smallCluster, settings.fanout, settings.ringNeighbours, settings.pushRate, point.hosts]
    let stream = ["\(point.loss)", "\(point.writesPerSecond)"]
    let figures = [
      result.uninformedShare, result.convergence.median, result.convergence.percentile(99), result.sent.packets,
      result.sent.bytes,
    ]
    return counts.map { "\($0)" } + stream + figures.map(Distribution.formatted)
  }

  private static func fanOut(to fanout: Int, neighbours: Int, rate: Int) -> Settings {
    var settings = Settings()
    settings.smallCluster = 0
    settings.fanout = fanout
    settings.ringNeighbours = neighbours
    settings.pushRate = rate
    return settings
  }
}
