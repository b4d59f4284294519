// swift-tools-version: 6.2
import PackageDescription

/// The settings of every target. `MemberImportVisibility` is left out on purpose: what it accepts depends on which files
/// share a compiler process, and so on the number of cores: Swift 6.3.1 gives the members of a C type, such as
/// `timespec`, to the module through which it first meets that type.
let strict: [SwiftSetting] = [
  .enableUpcomingFeature("ExistentialAny"),
  .enableUpcomingFeature("InternalImportsByDefault"),
  .enableUpcomingFeature("NonisolatedNonsendingByDefault"),
  .enableUpcomingFeature("InferIsolatedConformances"),
  .strictMemorySafety(),
  // This is the default, but `deploy/build` turns it off for the whole build. Only dependencies should lose the checks.
  .unsafeFlags(["-Xfrontend", "-enforce-exclusivity=checked"], .when(configuration: .release)),
]

/// The core and its simulation are optimised in debug builds too: tests simulate days, and would take several times as
/// long. Their assertions stay on. `-Xswiftc -Onone` turns the optimiser off. A debugger needs that, and so does
/// ThreadSanitizer: once reference counting is inlined, it no longer sees that only an array's last owner writes to it.
let optimised: [SwiftSetting] = [.unsafeFlags(["-O", "-assert-config", "Debug"], .when(configuration: .debug))]

// The products of other packages that our targets use.
let arguments: Target.Dependency = .product(name: "ArgumentParser", package: "swift-argument-parser")
let asn1: Target.Dependency = .product(name: "SwiftASN1", package: "swift-asn1")
let crypto: Target.Dependency = .product(name: "Crypto", package: "swift-crypto")
let httpClient: Target.Dependency = .product(name: "AsyncHTTPClient", package: "async-http-client")
let httpTypes: Target.Dependency = .product(name: "HTTPTypes", package: "swift-http-types")
let hummingbird: Target.Dependency = .product(
  name: "Hummingbird", package: "hummingbird", condition: .when(traits: ["Hummingbird"]))
let hummingbirdTesting: Target.Dependency = .product(
  name: "HummingbirdTesting", package: "hummingbird", condition: .when(traits: ["Hummingbird"]))
let lifecycle: Target.Dependency = .product(name: "ServiceLifecycle", package: "swift-service-lifecycle")
let locks: Target.Dependency = .product(name: "NIOConcurrencyHelpers", package: "swift-nio")
let logging: Target.Dependency = .product(name: "Logging", package: "swift-log")
let metrics: Target.Dependency = .product(name: "CoreMetrics", package: "swift-metrics")
let nio: Target.Dependency = .product(name: "NIOCore", package: "swift-nio")
let nioEmbedded: Target.Dependency = .product(name: "NIOEmbedded", package: "swift-nio")
let nioHTTP: Target.Dependency = .product(name: "NIOHTTP1", package: "swift-nio")
let nioPosix: Target.Dependency = .product(name: "NIOPosix", package: "swift-nio")
let nioSSL: Target.Dependency = .product(name: "NIOSSL", package: "swift-nio-ssl")
let signals: Target.Dependency = .product(name: "UnixSignals", package: "swift-service-lifecycle")
let system: Target.Dependency = .product(name: "SystemPackage", package: "swift-system")

/// What the fuzzer's entry functions need. In tests they are a test target that replays the corpus; in the fuzzer, a
/// library.
let fuzzed: [Target.Dependency] = ["Unum", "UnumCLI", "UnumCore", "UnumHTTP", "UnumText", logging, nio, nioEmbedded]

let package = Package(
  name: "unum",
  // Only macOS has versions to name. This one has `Span`. The libraries are untried there; the program needs Linux.
  platforms: [.macOS("26.0")],
  products: [
    .executable(name: "unum", targets: ["UnumCLI"]),
    .executable(name: "unum-sim", targets: ["UnumSimulationCLI"]),
    // Libraries export the types of other targets, and `.ci/api` compares only the targets that a product names.
    .library(name: "Unum", targets: ["Unum", "UnumCore", "UnumTypes"]),
    .library(name: "UnumHTTP", targets: ["UnumHTTP"]),
    .library(name: "UnumHummingbird", targets: ["UnumHummingbird"]),
    .library(name: "UnumClient", targets: ["UnumClient", "UnumTypes"]),
  ],
  // The trait is on by default, so that a plain `swift test` covers all targets.
  traits: [
    .trait(name: "Hummingbird", description: "Fetches Hummingbird, which only the product UnumHummingbird needs."),
    .default(enabledTraits: ["Hummingbird"]),
  ],
  dependencies: [
    .package(url: "https://github.com/apple/swift-argument-parser", from: "1.8.2"),
    .package(url: "https://github.com/apple/swift-asn1", from: "1.7.4"),
    .package(url: "https://github.com/apple/swift-crypto", from: "4.0.0"),
    .package(url: "https://github.com/apple/swift-log", from: "1.16.2"),
    .package(url: "https://github.com/apple/swift-metrics", from: "2.13.0"),
    .package(url: "https://github.com/apple/swift-nio", from: "2.101.2"),
    .package(url: "https://github.com/apple/swift-nio-ssl", from: "2.31.0"),
    .package(url: "https://github.com/apple/swift-system", from: "1.8.1"),
    .package(url: "https://github.com/apple/swift-http-types", from: "1.4.0"),
    .package(url: "https://github.com/hummingbird-project/hummingbird", from: "2.28.1", traits: []),
    .package(url: "https://github.com/swift-server/async-http-client", from: "1.37.0"),
    .package(url: "https://github.com/swift-server/swift-service-lifecycle", from: "2.13.0"),
  ],
  targets: [
    .target(name: "UnumTypes", swiftSettings: strict + optimised),
    .target(name: "UnumCore", dependencies: ["UnumTypes"], exclude: ["README.md"], swiftSettings: strict + optimised),
    .target(
      name: "UnumSimulation", dependencies: ["UnumCore"], exclude: ["README.md"], swiftSettings: strict + optimised),
    // Helpers that the libraries and the program share. They are no products, and know nothing of nodes.
    .target(name: "UnumText", swiftSettings: strict),
    .target(name: "UnumSystem", dependencies: ["UnumText", locks, system], swiftSettings: strict),
    .target(
      name: "Unum",
      dependencies: [
        "UnumCore", "UnumSystem", "UnumText", "UnumTypes", crypto, lifecycle, locks, logging, metrics, nio, nioHTTP,
        nioPosix, system,
      ],
      swiftSettings: strict),
    .target(
      name: "UnumHTTP",
      dependencies: [
        "Unum", "UnumCore", "UnumSystem", "UnumText", crypto, httpTypes, lifecycle, locks, logging, nio, nioHTTP,
        nioPosix, nioSSL,
      ],
      exclude: ["Reports/Page/page.png"],
      resources: [
        .embedInCode("Reports/Page/page.html"), .embedInCode("Reports/Page/page.css"),
        .embedInCode("Reports/Page/page.js"),
        .embedInCode("Reports/Page/openapi.json"),
      ],
      swiftSettings: strict),
    .target(
      name: "UnumHummingbird",
      dependencies: ["Unum", "UnumHTTP", "UnumSystem", httpTypes, hummingbird, lifecycle, locks, nio, nioHTTP],
      swiftSettings: strict),
    .target(
      name: "UnumClient",
      dependencies: [
        "UnumSystem", "UnumText", "UnumTypes", asn1, httpClient, lifecycle, locks, logging, nio, nioHTTP, nioPosix,
        nioSSL, system,
      ],
      swiftSettings: strict),
    .target(name: "UnumPlatformCheck", swiftSettings: strict),
    .executableTarget(
      name: "UnumCLI",
      dependencies: [
        "Unum", "UnumClient", "UnumHTTP", "UnumPlatformCheck", "UnumSystem", "UnumText", arguments, lifecycle, locks,
        logging, nio, nioPosix, signals, system,
      ],
      resources: [.embedInCode("Process/watchdog.sh")], swiftSettings: strict),
    .executableTarget(
      name: "UnumSimulationCLI", dependencies: ["UnumCore", "UnumSimulation", "UnumText", arguments, system],
      swiftSettings: strict),
    // Frequent operations, whose instructions and allocations `Tests/Benchmarks/counters` counts.
    .executableTarget(
      name: "operations", dependencies: ["Unum", "UnumClient", "UnumCore", logging, nioPosix],
      path: "Tests/Benchmarks/Operations", swiftSettings: strict),
    // These two have no tests, but as test targets they stay out of other builds.
    .testTarget(name: "TestHelpers", dependencies: [locks, logging], swiftSettings: strict),
    .testTarget(
      name: "SocketFixtures", dependencies: ["TestHelpers", "Unum", "UnumCore", nio, nioPosix], swiftSettings: strict),
    .testTarget(name: "SourceTests", dependencies: ["TestHelpers"], swiftSettings: strict),
    .testTarget(
      name: "UnumCoreTests", dependencies: ["TestHelpers", "UnumCore"], exclude: ["Scenarios"], swiftSettings: strict),
    .testTarget(
      name: "UnumSimulationTests", dependencies: ["TestHelpers", "Unum", "UnumCore", "UnumSimulation"],
      swiftSettings: strict),
    .testTarget(
      name: "UnumSimulationCLITests",
      dependencies: ["TestHelpers", "UnumCore", "UnumSimulation", "UnumSimulationCLI", arguments],
      swiftSettings: strict),
    .testTarget(
      name: "UnumTests",
      dependencies: [
        "SocketFixtures", "TestHelpers", "Unum", "UnumCore", "UnumSystem", "UnumText", lifecycle, locks, logging,
        metrics, nio, nioHTTP, nioPosix, system,
      ],
      swiftSettings: strict),
    .testTarget(
      name: "UnumHTTPTests",
      dependencies: [
        "SocketFixtures", "TestHelpers", "Unum", "UnumClient", "UnumCore", "UnumHTTP", "UnumHummingbird", "UnumText",
        hummingbird, hummingbirdTesting, httpTypes, lifecycle, locks, logging, nio, nioEmbedded, nioPosix,
      ],
      swiftSettings: strict),
    .testTarget(
      name: "UnumClientTests",
      dependencies: [
        "SocketFixtures", "TestHelpers", "Unum", "UnumClient", "UnumCore", "UnumHTTP", httpClient, lifecycle, locks,
        logging, nio, nioEmbedded, nioPosix, nioSSL,
      ],
      swiftSettings: strict),
    .testTarget(
      name: "UnumCLITests",
      dependencies: [
        "TestHelpers", "Unum", "UnumCLI", "UnumClient", "UnumCore", "UnumHTTP", "UnumSystem", "UnumText", logging, nio,
        nioHTTP, nioPosix, system,
      ],
      swiftSettings: strict),
    .testTarget(
      name: "FuzzTests", dependencies: fuzzed + ["TestHelpers"], path: "Tests/Fuzz",
      exclude: ["Corpus", "dictionary", "link", "run"], swiftSettings: strict),
  ],
  swiftLanguageModes: [.v6]
)

// The sanitizers watch pointers and threads. The core's tests and the simulation have neither, and would be a quarter of
// each sanitizer's build.
if Context.environment["UNUM_SANITIZE"] != nil {
  package.products.removeAll { $0.name == "unum-sim" }
  let unwatched = ["UnumSimulation", "UnumCoreTests", "SourceTests", "operations"]
  package.targets.removeAll { unwatched.contains(where: $0.name.hasPrefix) }
}

// `Tests/Fuzz/run` builds only the fuzzer. Its program has libFuzzer's `main`, which no other build could link.
if Context.environment["UNUM_FUZZ"] != nil {
  // A program cannot be linked into another, so the fuzzer takes only the layers of `unum` that read options, as a
  // library.
  package.products = [.executable(name: "fuzz", targets: ["fuzz"])]
  package.targets.removeAll { $0.type == .executable || $0.type == .test }
  package.targets += [
    .target(
      name: "UnumCLI",
      dependencies: [
        "Unum", "UnumHTTP", "UnumSystem", "UnumText", arguments, lifecycle, locks, logging, nio, nioPosix, signals,
        system,
      ],
      exclude: ["Program", "Commands", "Connection"], resources: [.embedInCode("Process/watchdog.sh")],
      swiftSettings: strict),
    .target(name: "FuzzTargets", dependencies: fuzzed, path: "Tests/Fuzz/Targets", swiftSettings: strict),
    .executableTarget(
      name: "fuzz", dependencies: ["FuzzTargets"], path: "Tests/Fuzz/Program", swiftSettings: strict,
      linkerSettings: [.unsafeFlags(["-sanitize=fuzzer"])]),
  ]
  // These flags do not reach libraries, so the release build's can be reused.
  for target in package.targets {
    target.swiftSettings?.append(.unsafeFlags(["-sanitize=fuzzer", "-enable-testing", "-assert-config", "Debug"]))
  }
}
