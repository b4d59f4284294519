// What systemd asks of a node through its environment.

import Testing

@testable import UnumCLI

struct SystemdNotifierTests {
  @Test func `the environment says whom to tell, and how often`() {
    let manager = { (socket: String?, interval: String?, watched: String?) in
      SystemdNotifier(socket: socket, interval: interval, watched: watched, process: 7)
    }
    for nobody in [nil, "", "relative", "vsock:2:3"] { #expect(manager(nobody, "1000000", nil) == nil) }
    for (interval, watched, watchdogInterval) in [
      (nil, nil, nil), ("", nil, nil), ("0", nil, nil), ("-2", nil, nil), ("x", nil, nil),
      ("30000000", nil, .seconds(15)), ("30000000", "", .seconds(15)), ("30000000", "7", .seconds(15)),
      ("30000000", "8", nil),
    ] as [(String?, String?, Duration?)] {
      let found = manager("/run/systemd/notify", interval, watched)
      #expect(found?.socket == "/run/systemd/notify")
      #expect(found?.watchdogInterval == watchdogInterval, "\(interval ?? "nil") \(watched ?? "nil")")
    }
  }
}
