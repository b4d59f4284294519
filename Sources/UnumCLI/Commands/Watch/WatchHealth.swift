// Tells the nodes and systemd while `unum watch` fails. The watch itself keeps running and trying, so nothing else
// would show that its host has not applied the value.

import NIOConcurrencyHelpers
import SystemPackage
import Unum
import UnumText

struct WatchHealth: Sendable {
  private let watch: PersistentWatch
  private let file: ValueFile?
  private let command: ExecRunner?
  /// What the nodes' alarm calls this watch. It omits the command's arguments, which may hold secrets.
  private let name: String

  /// How often to look for a new status for systemd: as often as a failed file or run is tried again.
  private static let statusInterval: Duration = .seconds(1)
  /// When systemd hears that a watch has started without a success. A node's start takes 3 s, and systemd gives up at 90.
  private static let startTimeout: Duration = .seconds(10)
  private static let hasSucceeded = NIOLockedValueBox(false)

  init(watch: PersistentWatch, file: ValueFile?, command: ExecRunner?) {
    self.watch = watch
    self.file = file
    self.command = command
    let output = watch.name ?? FilePath(command?.name ?? file?.path.string ?? "").lastComponent?.string ?? ""
    name = "\(SecretRedactor.removed(from: output)) on \(Machine.hostName), process \(CurrentProcess.identifier)"
  }

  private var problems: [String] { [command?.problem, file?.problem].compactMap(\.self) }

  /// The watch's name while it fails. It omits the cause, because each new report reopens the streams.
  func failureReport() -> String? { problems.isEmpty ? nil : name }

  /// Tells systemd, once, that the watch has acted on the value. Units that are ordered after it start then.
  static func reportSuccess() async {
    guard !hasSucceeded.exchange(true) else { return }
    await SystemdNotifier.current?.send("READY=1", makeLogger(LogSettings()))
  }

  /// Keeps the text of `systemctl status` current until the task is cancelled. It is empty while all is well.
  func reportStatus(to manager: SystemdNotifier) async throws {
    let deadline = ContinuousClock.now + Self.startTimeout
    var last = "STATUS="
    while true {
      try await Task.sleep(for: Self.statusInterval)
      let isLate = .now >= deadline && !Self.hasSucceeded.withLockedValue { $0 }
      var status = ([watch.problem].compactMap(\.self) + problems).joined(separator: ". ")
      if isLate, status.isEmpty { status = "still waiting for the value, or for the end of the first run" }
      let text = UntrustedText.visible(SecretRedactor.removed(from: status), limit: .max)
      let message =
        (isLate ? "READY=1\n" : "") + "STATUS=" + UntrustedText.prefix(text, bytes: SystemdNotifier.statusLimit)
      if exchange(&last, with: message) != message { await manager.send(message, makeLogger(LogSettings())) }
    }
  }
}
