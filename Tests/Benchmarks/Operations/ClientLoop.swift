// Times `ClusterClient.read` in a loop, against a node in another process.

import Logging
import UnumClient

enum ClientLoop {
  static func measure(address: String, reads: Int = 20_000) async throws {
    let client = try ClusterClient(configuration: .init(addresses: [address]), logger: Logger(label: "client"))
    // The first read opens the connection.
    _ = try await client.read()
    let time = try await ContinuousClock().measure {
      for _ in 0..<reads { _ = try await client.read() }
    }
    print("ClusterClient.read: \((time / reads).microseconds) µs")
  }
}
