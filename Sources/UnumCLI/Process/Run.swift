// One run of a user's command: the command and all its descendants, in whichever process group or session.
//
// This process is a child subreaper, so a descendant whose parent ends becomes our child, and cannot slip away. The run
// is therefore all that descends from us, except what was there before it: the watchdog, and the daemons of earlier
// runs. Only a run that ends by itself may leave a daemon, which is a child of ours in a session of its own. Under a
// lock that needs `--keep-daemons`, because an exit status cannot tell a daemon from a job whose `su` was killed.

import Glibc
import NIOConcurrencyHelpers

/// A run's description names its processes, such as `sh (71), sleep (72)`.
final class Run: Sendable, CustomStringConvertible {
  private enum Ending: Comparable {
    case notYet
    /// The command has exited, and nobody had asked it to.
    case byItself
    case interrupted
    case killed
  }

  private struct State {
    var command: Int32?
    var isReaped = false
    var ending = Ending.notYet
    /// Unlike `ending`, it stays true while the processes that the command has left are being ended.
    var commandEndedByItself = false
    var daemons: [ProcessStatus] = []
    var endedDaemons: [Int32: ProcessStatus] = [:]
  }

  let watchdog: Watchdog?
  private let keepsDaemons: Bool
  private let earlier = ProcessStatus.children(of: getpid()).compactMap(ProcessStatus.init).flatMap(\.tree)
  private let state = NIOLockedValueBox(State())

  /// Makes a run that has not started. With a watchdog, the command joins that group and has our input and terminal.
  /// Otherwise it has its own session, so Ctrl-C reaches it once.
  init(watchdog: Watchdog? = nil, keepsDaemons: Bool = true) {
    self.watchdog = watchdog
    self.keepsDaemons = keepsDaemons
  }

  var placement: ProcessSpawner.Placement { watchdog.map { .group($0.groupID) } ?? .ownSession }

  /// The process groups that a terminal would signal: the one that the command has joined, and the one that it leads.
  var groups: [Int32] { [watchdog?.groupID, state.withLockedValue { $0.command }].compactMap(\.self) }

  var description: String { members.names }

  var mayLeaveDaemons: Bool { keepsDaemons && state.withLockedValue { $0.ending == .byItself } }

  /// The processes outside our session that `terminate` or `killAll` has signalled.
  var endedDaemons: [ProcessStatus] {
    state.withLockedValue { $0.endedDaemons.sorted { $0.key < $1.key }.map(\.value) }
  }

  func commandStarted(_ process: Int32) {
    state.withLockedValue { $0.command = process }
    watchdog?.follow { [process] }
  }

  /// Tells the watchdog our children in the run. It cannot rely on its marker, which a process title overwrites.
  func updateWatchdog() {
    watchdog?.follow {
      ProcessStatus.children(of: getpid()).compactMap(ProcessStatus.init).filter(belongs).map(\.identifier)
    }
  }

  func commandEnded(_ termination: ProcessSpawner.Termination) {
    state.withLockedValue { $0.isReaped = true }
    // `timeout` exits with 124 if it has ended its command, and shells and `su` with 128 plus the signal.
    if case .exited(let status) = termination, status != 124, !(129...159).contains(status) {
      end(.byItself)
      state.withLockedValue { $0.commandEndedByItself = $0.ending == .byItself }
    } else {
      end(.interrupted)
    }
  }

  /// Records that somebody has asked the run to stop, so that it leaves no more daemons.
  func interrupt() { end(.interrupted) }

  /// Counts the daemons as part of the run again, once the run turns out to have been interrupted.
  func reclaimDaemons() {
    interrupt()
    state.withLockedValue {
      $0.daemons = []
      $0.commandEndedByItself = false
    }
  }

  /// Returns the daemons that we may not signal. What they start from now on is no part of the run.
  func abandonUnstoppableDaemons() -> [ProcessStatus] {
    let daemons = processes(where: isUnstoppableDaemon)
    state.withLockedValue { $0.daemons += daemons }
    return daemons
  }

  private func end(_ ending: Ending) { state.withLockedValue { $0.ending = max($0.ending, ending) } }

  // MARK: Processes

  var members: [ProcessStatus] { processes { !isUnstoppableDaemon($0) } }

  /// Such a process, as `sudo` or a mail program may leave, would otherwise keep the lock for good.
  private func isUnstoppableDaemon(_ process: ProcessStatus) -> Bool {
    watchdog != nil && state.withLockedValue { $0.commandEndedByItself } && process.session != getsid(0)
      && process.refusesSignals
  }

  private func processes(where isIncluded: (ProcessStatus) -> Bool) -> [ProcessStatus] {
    var children = ProcessStatus.children(of: getpid())
    while true {
      let members = children.compactMap(ProcessStatus.init).filter(belongs).flatMap(\.tree).filter(isIncluded)
      guard members.isEmpty else { return members }
      // A child that has ended meanwhile may have left us children of its own.
      let before = children
      children = ProcessStatus.children(of: getpid())
      if children == before { return [] }
    }
  }

  /// Whether a child of ours is part of this run. An orphan is excluded if it is in a daemon's session, or if it is in
  /// our own process group, which means that it descends from a process started before our `exec`.
  private func belongs(_ child: ProcessStatus) -> Bool {
    state.withLockedValue { state in
      let isOutside = (earlier + state.daemons).contains { other in
        other.identifier == child.identifier && other.startTime == child.startTime
          || other.session == child.session && other.session != getsid(0)
      }
      guard !isOutside, child.group != getpgrp() else { return false }
      let session = watchdog == nil ? state.command : getsid(0)
      let isDaemon = keepsDaemons && state.ending == .byItself && child.session != session
      if isDaemon { state.daemons.append(child) }
      return !isDaemon
    }
  }

  /// Whether all processes of the run have ended. It also kills those that were forked during a kill, and tells the
  /// watchdog which are left.
  func poll() -> Bool {
    let members = members.map(\.identifier)
    ProcessSpawner.shared.reapOrphans(telling: watchdog)
    if state.withLockedValue({ $0.ending }) == .killed { for member in members { kill(member, SIGKILL) } }
    if !members.isEmpty { updateWatchdog() }
    return members.isEmpty
  }

  // MARK: Signals

  /// The processes in the command's groups.
  var job: [ProcessStatus] { members.filter { [groups] in groups.contains($0.group) } }

  /// Forwards a signal to the command's groups or to one process, and continues stopped processes so that they can act
  /// on it.
  func forward(_ signal: Int32, onlyTo process: Int32? = nil) {
    if let process { kill(process, signal) } else { send([signal], to: job) }
    if job.contains(where: \.isStopped) { continueJob() }
  }

  func continueJob() { send([SIGCONT], to: job) }

  /// Sends SIGTERM and then SIGCONT to all processes.
  func terminate() {
    interrupt()
    send([SIGTERM, SIGCONT], to: rememberingDaemons(among: members))
  }

  /// Sends SIGKILL to all processes, and to the watchdog.
  func killAll() {
    end(.killed)
    send([SIGKILL], to: rememberingDaemons(among: members))
  }

  private func rememberingDaemons(among members: [ProcessStatus]) -> [ProcessStatus] {
    for member in members where member.session != getsid(0) && !member.refusesSignals {
      state.withLockedValue { $0.endedDaemons[member.identifier] = member }
    }
    return members
  }

  /// The groups come first, because that reads no file, so nothing can delay it. Once the command is reaped, the
  /// number of its group may be somebody else's.
  private func send(_ signals: [Int32], to members: @autoclosure () -> [ProcessStatus]) {
    let groups = [watchdog?.groupID, state.withLockedValue { $0.isReaped ? nil : $0.command }].compactMap(\.self)
    for signal in signals { for group in groups { kill(-group, signal) } }
    for member in members() where !groups.contains(member.group) {
      for signal in signals { kill(member.identifier, signal) }
    }
  }
}
