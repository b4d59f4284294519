// What systemd asks of a node through its environment.

import Testing

@testable import UnumCLI

struct SystemdNotifierTests {
  private static let ownProcess = "7"
  private static let otherProcess = "8"
  private static let socket = "/run/systemd/notify"

  /// The notifier for these values of NOTIFY_SOCKET, WATCHDOG_USEC and WATCHDOG_PID.
  private func notifier(socket: String? = socket, timeout: String?, watched: String? = nil) -> SystemdNotifier? {
    SystemdNotifier(socket: socket, interval: timeout, watched: watched, process: Int(Self.ownProcess)!)
  }

  @Test(arguments: [nil, "", "relative", "vsock:2:3"])
  func `there is no notifier without a usable socket`(socket: String?) {
    #expect(notifier(socket: socket, timeout: "1000000") == nil)
  }

  @Test(arguments: [nil, "", "0", "-2", "x"])
  func `the watchdog is off without a positive timeout`(timeout: String?) {
    let notifier = notifier(timeout: timeout)

    #expect(notifier?.socket == Self.socket)
    #expect(notifier?.watchdogInterval == nil)
  }

  @Test(
    arguments: [
      (watched: nil, interval: .seconds(15)),
      (watched: "", interval: .seconds(15)),
      (watched: ownProcess, interval: .seconds(15)),
      (watched: otherProcess, interval: nil),
    ] as [(String?, Duration?)])
  func `the watchdog is notified at half its timeout, unless it watches another process`(
    watched: String?, interval: Duration?
  ) {
    let thirtySecondsInMicroseconds = "30000000"
    let notifier = notifier(timeout: thirtySecondsInMicroseconds, watched: watched)

    #expect(notifier?.socket == Self.socket)
    #expect(notifier?.watchdogInterval == interval)
  }
}
