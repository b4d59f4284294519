// Tells the nodes and systemd while the command or the file of `unum watch` fails. The watch itself keeps running and
// trying, so nothing else would show that its host has not applied the value.

import SystemPackage
import Unum
import UnumText

struct WatchHealth: Sendable {
  private let file: ValueFile?
  private let command: ExecRunner?
  /// What the nodes' alarm calls this watch. It omits the command's arguments, which may hold secrets.
  private let name: String

  /// How often to look for a new status for systemd: as often as a failed file or run is tried again.
  private static let statusInterval: Duration = .seconds(1)

  init(file: ValueFile?, command: ExecRunner?) {
    self.file = file
    self.command = command
    let output = FilePath(command?.name ?? file?.path.string ?? "").lastComponent?.string ?? ""
    name = "\(SecretRedactor.removed(from: output)) on \(Machine.hostName), process \(CurrentProcess.identifier)"
  }

  private var problems: [String] { [command?.problem, file?.problem].compactMap(\.self) }

  /// The watch's name while it fails. It omits the cause, because each new report reopens the streams.
  var failureReport: String? { problems.isEmpty ? nil : name }

  /// Keeps the text of `systemctl status` current until the task is cancelled. It is empty while all is well.
  func reportStatus(to manager: SystemdNotifier) async throws {
    var last = ""
    while true {
      try await Task.sleep(for: Self.statusInterval)
      let status = UntrustedText.visible(SecretRedactor.removed(from: problems.joined(separator: ". ")), limit: .max)
      if status != last { await manager.send("STATUS=\(status)", makeLogger(LogSettings())) }
      last = status
    }
  }
}
