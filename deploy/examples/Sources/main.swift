// An application with a node inside: `example DIRECTORY SEED…` joins the seeds' cluster, writes 5, and logs each value
// until Ctrl-C. The node keeps the value in DIRECTORY.

import Logging
import ServiceLifecycle
import Unum

let arguments = CommandLine.arguments.dropFirst()
guard let directory = arguments.first else { fatalError("Usage: example DIRECTORY SEED…") }
let seeds = Array(arguments.dropFirst())

let logger = Logger(label: "example")
let node = UnumNode(configuration: .init(seeds: seeds, bind: "0.0.0.0:0", dataDirectory: directory), logger: logger)
let services = ServiceGroup(services: [node], gracefulShutdownSignals: [.sigint, .sigterm], logger: logger)
async let running: Void = services.run()

try await node.waitUntilReady()
if let stamp = node.current { logger.info("The value is \(stamp.value)") }
let written = try await node.set(5, waitFor: .all)
logger.info("\(written.receipt?.copies ?? 1) of \(node.members.count) members hold 5")
for await stamp in node.updates { logger.info("Now it is \(stamp.value)") }
try await running
