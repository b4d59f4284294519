// Repeats one frequent operation, then exits: `operations NAME COUNT`. `Tests/Benchmarks/counters` counts the
// instructions and allocations of COUNT and of twice COUNT. The difference gives the cost of one operation,
// without the cost of starting and exiting.
//
// We count instead of timing, because counts are the same on a busy machine as on a quiet one, to a fraction of a
// percent. So a change that costs two percent shows. A benchmark framework would measure times, and take minutes for
// each. Only `operations embedded [NODES]` and `operations client ADDRESS` measure times.

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

/// The operations, by their names in the table of limits.
enum Operation: String, CaseIterable {
  /// A member's ping, and its ack.
  case ping
  /// A member's datagram with a greater stamp: merged, published, pushed in three rounds.
  case stamp
  /// A client's write: published, completed, pushed in three rounds.
  case write
  /// A member's datagram with news of another member, among a hundred and among a thousand: merged, relayed.
  case change100 = "change-100"
  case change1000 = "change-1000"
  /// A ping, encrypted by one node and decrypted by another.
  case encryption

  func run(_ count: Int) {
    switch self {
    case .ping: CoreOperations.pings(count, members: 100)
    case .stamp: CoreOperations.stamps(count, members: 100)
    case .write: CoreOperations.writes(count, members: 100)
    case .change100: CoreOperations.changes(count, members: 100)
    case .change1000: CoreOperations.changes(count, members: 1000)
    case .encryption: Encryptions.exchange(count)
    }
  }
}

@main
enum Main {
  /// `EX_USAGE` of sysexits.h.
  private static let usageError: Int32 = 64

  static func main() async throws {
    let arguments = CommandLine.arguments.dropFirst()
    if arguments == ["embedded"] { return try await Embedded.measure(writes: 200) }
    guard let name = arguments.first, let parameter = arguments.last else { exitWithUsage() }
    if name == "client" { return try await ClientLoop.measure(address: parameter) }
    guard let count = Int(parameter) else { exitWithUsage() }
    if name == "embedded" { return try await Embedded.measure(nodeCount: count) }
    guard let operation = Operation(rawValue: name) else { exitWithUsage() }
    operation.run(count)
  }

  private static func exitWithUsage() -> Never {
    print("usage: operations NAME COUNT, with a NAME of:", Operation.allCases.map(\.rawValue).joined(separator: " "))
    exit(usageError)
  }
}
