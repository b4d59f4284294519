import TestHelpers
package import Unum
import UnumCore

extension UnumNode.Configuration {
  /// A node in memory at a loopback address of its own, which never gives up on a slow member, seed or disk.
  ///
  /// Only `tuning.leaveTimeout` stays short, because the members that should confirm a leave may be stopping too.
  package static func test(name: String = "n1", joining seed: UnumNode? = nil) -> Self {
    var configuration = Self(name: name, bind: "\(TestNetwork.randomHost()):0", dataDirectory: nil)
    if let address = seed?.address { configuration.seeds = ["\(address)"] }
    configuration.leaveTimeout = .longerThanAnyTest
    configuration.diskCloseTimeout = .longerThanAnyTest
    configuration.longStallThreshold = .longerThanAnyTest
    configuration.tuning.lookUpTimeout = .longerThanAnyTest
    configuration.tuning.joinTimeout = .longerThanAnyTest
    configuration.tuning.suspicionMinimum = .longerThanAnyTest
    configuration.tuning.suspicionMaximum = .longerThanAnyTest
    configuration.tuning.diskTimeout = .longerThanAnyTest
    configuration.tuning.maximumSyncTime = .longerThanAnyTest
    configuration.tuning.quorumWindow = .longerThanAnyTest
    // A datagram can carry no longer timeout. Pauses do not count towards it, because the core subtracts them.
    configuration.tuning.consensusTimeout = Settings.maximumConsensusTimeout
    // A node without seeds is then ready as soon as it has started, although it has no size and others may join it.
    configuration.tuning.firstStampTimeout = .zero
    return configuration
  }
}
