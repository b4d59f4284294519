// When all copies of a write are known, as the page predicts it beside what it measured.

import Testing
import UnumCore
import UnumSimulation

@Suite(.simulationThreads) struct CopiesForecastTests {
  /// The page shows the longest round trip as the prediction (`predicted` in `page.js`).
  @Test(arguments: [2, 5, 20, 50])
  func `all copies of a write are known after the longest round trip`(hosts: Int) throws {
    let (waits, trip) = try Experiment(hosts: hosts).measure { cluster in
      var waits = Distribution()
      var mutation = Mutation()
      mutation.effects = { _, _, effects in
        for case .answer(_, .copied(let receipt)) in effects { waits.add(receipt.waited.inSeconds) }
        return effects
      }
      cluster.mutation = mutation
      for number in 0..<40 {
        cluster.perform(.set(0, Int64(number)))
        cluster.perform(.awaitCopies(0, .all))
        cluster.run(for: .milliseconds(700))
      }
      return (waits, cluster.status(of: 0).members.compactMap(\.roundTrip).max() ?? .zero)
    }
    let ratio = waits.median / trip.inSeconds
    #expect((0.5...2).contains(ratio), "\(waits.median) s, and the longest round trip is \(trip.inSeconds) s")
  }
}
