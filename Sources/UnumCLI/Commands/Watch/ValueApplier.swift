// Passes each value of `unum watch` to its `--file` and its `--exec` command, and records which stamp both have.

import NIOConcurrencyHelpers
import SystemPackage
import UnumClient

final class ValueApplier: Sendable {
  /// What the watch's heartbeats report.
  let appliedStamp = AppliedStamp()
  private let bit: Int?
  private let file: ValueFile?
  private let command: ExecRunner?
  /// The cluster's stamp. Its lock is held during each update, so that no older stamp can overtake a newer one.
  private let newest = NIOLockedValueBox<Stamp?>(nil)

  init(bit: Int?, file: ValueFile?, command: ExecRunner?) {
    self.bit = bit
    self.file = file
    self.command = command
  }

  func stampReceived(_ wholeStamp: Stamp) async {
    newest.withLockedValue { $0 = wholeStamp }
    await applyNewest()
  }

  /// Writes the file again if that has failed, or if somebody has removed or changed it.
  func checkFile() async {
    if file != nil { await applyNewest() }
  }

  /// Runs the command as often as needed, until the task is cancelled.
  func run(_ command: ExecRunner) async {
    await command.run {
      await WatchHealth.reportSuccess()
      newest.withLockedValue { _ in appliedStamp.update(to: command.appliedStamp) }
    }
  }

  private func applyNewest() async {
    let isInFile = newest.withLockedValue { wholeStamp in
      guard let wholeStamp else { return false }
      return apply(wholeStamp)
    }
    if isInFile, command == nil { await WatchHealth.reportSuccess() }
  }

  /// Returns false if the file lacks the value.
  private func apply(_ wholeStamp: Stamp) -> Bool {
    let stamp = wholeStamp.narrowed(to: bit)
    // The file comes first, so that the command may read it.
    let isInFile = updateFile(to: stamp.value)
    if let command {
      command.stampReceived(stamp, standingFor: isInFile ? wholeStamp : nil)
      appliedStamp.update(to: command.appliedStamp)
    } else if isInFile {
      appliedStamp.update(to: wholeStamp)
    }
    return isInFile
  }

  /// Returns false if the file lacks the value.
  private func updateFile(to value: Int64) -> Bool {
    guard let file else { return true }
    switch file.update(to: value) {
    case .failed: return false
    case .current: break
    case .recovered: command?.fileRecovered()
    case .repaired:
      var warning = "--file \(file.path): somebody removed or changed it; it holds \(value) again"
      if let command, !command.fileRepaired() {
        warning += ", but \(command.name) has not run, because this keeps happening; to run it, write the value again"
      }
      Terminal.printError(warning)
    }
    return true
  }
}

extension Stamp {
  /// The stamp with only this bit as its value, 0 or 1; without a bit, the whole stamp.
  func narrowed(to bit: Int?) -> Stamp {
    guard let bit else { return self }
    let value: Int64 = isOn(bit: bit) ? 1 : 0
    return Stamp(generation: generation, value: value)
  }
}
