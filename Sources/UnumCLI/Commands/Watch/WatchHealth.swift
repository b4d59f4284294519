// Tells the nodes and systemd when `unum watch` is failing. A failing watch keeps running and retrying, so without
// these reports nobody would see that the file or the command lacks the current value.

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

  /// How often to look for a new status for systemd: as often as a failed write or run is tried again.
  private static let statusInterval: Duration = .seconds(1)
  /// After this time the watch tells systemd that it has started, even without a success. The time is well above the 3
  /// s that a node needs to start, and well below systemd's timeout of 90 s.
  private static let startTimeout: Duration = .seconds(10)
  private static let isSuccessReported = NIOLockedValueBox(false)

  /// Whether this process has acted on a value. Until then it sends no heartbeats, or a watch that dies in each run and
  /// is restarted would count as running. After a restart, the previous process's last heartbeat covers the first run.
  /// That gives the run about 30 s; a longer one raises `watch_missing` until it has succeeded.
  static var hasSucceeded: Bool { isSuccessReported.withLockedValue { $0 } }

  init(watch: PersistentWatch, file: ValueFile?, command: ExecRunner?) {
    self.watch = watch
    self.file = file
    self.command = command
    let outputPath = command?.name ?? file?.path.string
    let outputName = FilePath(outputPath ?? "").lastComponent?.string
    let label = watch.name ?? outputName ?? ""
    name = "\(SecretRedactor.redacted(label)) on \(Machine.hostName), process \(CurrentProcess.identifier)"
  }

  private var isFailing: Bool { watch.lag != nil || command?.problem != nil || file?.problem != nil }

  /// What to report to the nodes: the watch's name while it is failing, and otherwise nil. The report omits the cause,
  /// because the watch must reopen its streams whenever the report changes.
  func failureReport() -> String? { isFailing ? name : nil }

  /// Tells systemd, once, that the watch has acted on the value. Units that are ordered after it start then.
  static func reportSuccess() async {
    let isAlreadyReported = isSuccessReported.exchange(true)
    guard !isAlreadyReported else { return }
    await SystemdNotifier.current?.send("READY=1", makeLogger(LogSettings()))
  }

  /// Keeps the text of `systemctl status` current until the task is cancelled. It is empty while all is well.
  func reportStatus(to manager: SystemdNotifier) async throws {
    let deadline = ContinuousClock.now + Self.startTimeout
    var lastMessage = "STATUS="
    while true {
      try await Task.sleep(for: Self.statusInterval)
      let isStartOverdue = !Self.hasSucceeded && .now >= deadline
      let message = statusMessage(isStartOverdue: isStartOverdue)
      if message != lastMessage { await manager.send(message, makeLogger(LogSettings())) }
      lastMessage = message
    }
  }

  private func statusMessage(isStartOverdue: Bool) -> String {
    let allProblems = [watch.problem, watch.lag, command?.problem, file?.problem].compactMap(\.self)
    var status = allProblems.joined(separator: ". ")
    if isStartOverdue, status.isEmpty { status = "still waiting for the value, or for the end of the first run" }
    let text = UntrustedText.line(SecretRedactor.redacted(status))
    let message = "STATUS=" + UntrustedText.prefix(text, bytes: SystemdNotifier.maximumStatusSize)
    if isStartOverdue { return "READY=1\n" + message }
    return message
  }
}
