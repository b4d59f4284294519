// One run of a user's command: the command and all its descendants, in whichever process group or session.
//
// This process is a child subreaper, so a descendant whose parent ends becomes our child, and cannot slip away. The run
// is therefore all that descends from us, except what was there before it: the watchdog, and the daemons of earlier
// runs.
//
// A daemon is a child of ours in a session of its own. Only a run that ends by itself may leave daemons behind.
// `unum lock` also requires `--keep-daemons` for that, because a job whose `su` was killed looks just like a daemon.

import Glibc
import NIOConcurrencyHelpers

/// A run's description names its processes, such as `sh (71), sleep (72)`.
final class Run: Sendable, CustomStringConvertible {
  /// How the run ends. It only ever moves on to a later case.
  private enum Ending: Comparable {
    case notYet
    /// The command has exited, and nobody had asked it to.
    case byItself
    case interrupted
    case killed
  }

  private struct State {
    var commandID: Int32?
    var isReaped = false
    var ending = Ending.notYet
    /// Unlike `ending`, it stays true while the processes that the command has left are being ended.
    var commandEndedByItself = false
    /// The processes that may outlive the run.
    var daemons: [ProcessStatus] = []
    var endedDaemons: [Int32: ProcessStatus] = [:]
  }

  /// The exit status of `timeout` if it has ended its command.
  private static let timeoutStatus: Int32 = 124
  /// The exit statuses of shells and `su` if a signal has ended their command: 128 plus the signal's number.
  private static let signalStatuses: ClosedRange<Int32> = 129...159

  private static var ownSession: Int32 { getsid(0) }

  let watchdog: Watchdog?
  private let keepsDaemons: Bool
  /// Our descendants from before the run.
  private let earlierProcesses = ProcessStatus.liveChildren(of: getpid()).flatMap(\.tree)
  private let state = NIOLockedValueBox(State())

  /// Makes a run that has not started. With a watchdog, the command joins the watchdog's process group, and
  /// has our input and terminal. Otherwise the command has its own session, so that Ctrl-C reaches it only through us.
  init(watchdog: Watchdog? = nil, keepsDaemons: Bool = true) {
    self.watchdog = watchdog
    self.keepsDaemons = keepsDaemons
  }

  var placement: ProcessSpawner.Placement {
    guard let watchdog else { return .ownSession }
    return .group(watchdog.groupID)
  }

  /// The process groups that a terminal would signal: the one that the command has joined, and the one that it leads.
  var groups: [Int32] {
    let commandID = state.withLockedValue { $0.commandID }
    return [watchdog?.groupID, commandID].compactMap(\.self)
  }

  /// Whether this is a run of `unum lock`, the only command that has a watchdog.
  var isUnderLock: Bool { watchdog != nil }

  var description: String { members.names }

  var mayLeaveDaemons: Bool { keepsDaemons && state.withLockedValue { $0.ending == .byItself } }

  /// The processes outside our session that `terminate` or `killAll` has signalled.
  var endedDaemons: [ProcessStatus] {
    let daemons = state.withLockedValue { $0.endedDaemons }
    return daemons.values.sorted { $0.identifier < $1.identifier }
  }

  func commandStarted(_ process: Int32) {
    state.withLockedValue { $0.commandID = process }
    watchdog?.follow { [process] }
  }

  /// Tells the watchdog which of our children belong to the run. `Watchdog.marker` is not enough to find them, because
  /// a process that sets its title overwrites its environment.
  func updateWatchdog() {
    watchdog?.follow {
      ProcessStatus.liveChildren(of: getpid()).filter(belongsToRun).map(\.identifier)
    }
  }

  func commandEnded(_ termination: ProcessSpawner.Termination) {
    state.withLockedValue { $0.isReaped = true }
    switch termination {
    case .signaled, .exited(Self.timeoutStatus), .exited(Self.signalStatuses):
      recordEnding(.interrupted)
    case .exited:
      recordEnding(.byItself)
      state.withLockedValue { state in state.commandEndedByItself = state.ending == .byItself }
    }
  }

  /// Records that somebody has asked the run to stop, so that it leaves no more daemons.
  func interrupt() { recordEnding(.interrupted) }

  /// Counts the daemons as part of the run again, once the run turns out to have been interrupted.
  func reclaimDaemons() {
    interrupt()
    state.withLockedValue {
      $0.daemons = []
      $0.commandEndedByItself = false
    }
  }

  /// Excludes from the run the daemons that we may not signal, and whatever they start later. Returns those daemons.
  func abandonUnstoppableDaemons() -> [ProcessStatus] {
    let daemons = processes(where: isUnstoppableDaemon)
    state.withLockedValue { $0.daemons += daemons }
    return daemons
  }

  private func recordEnding(_ ending: Ending) {
    state.withLockedValue { $0.ending = max($0.ending, ending) }
  }

  // MARK: Processes

  var members: [ProcessStatus] { processes { !isUnstoppableDaemon($0) } }

  /// Whether this is a daemon that we may not signal, as `sudo` or a mail program may leave behind. Waiting for such a
  /// daemon would keep the lock for good.
  private func isUnstoppableDaemon(_ process: ProcessStatus) -> Bool {
    guard isUnderLock, state.withLockedValue({ $0.commandEndedByItself }) else { return false }
    return process.session != Self.ownSession && process.refusesSignals
  }

  private func processes(where isIncluded: (ProcessStatus) -> Bool) -> [ProcessStatus] {
    var children = ProcessStatus.children(of: getpid())
    while true {
      let childrenInRun = children.compactMap(ProcessStatus.init).filter(belongsToRun)
      let members = childrenInRun.flatMap(\.tree).filter(isIncluded)
      if !members.isEmpty { return members }
      // A child that has ended meanwhile may have left us children of its own.
      let before = children
      children = ProcessStatus.children(of: getpid())
      if children == before { return [] }
    }
  }

  /// Whether a child of ours is part of this run. If the child has become a daemon that may stay, this records it.
  private func belongsToRun(_ child: ProcessStatus) -> Bool {
    state.withLockedValue { state in
      for outsider in earlierProcesses + state.daemons {
        let isSameProcess = outsider.identifier == child.identifier && outsider.startTime == child.startTime
        if isSameProcess { return false }
        let isInDaemonSession = outsider.session == child.session && outsider.session != Self.ownSession
        if isInDaemonSession { return false }
      }
      // An orphan in our own process group descends from a process that was started before our `exec`.
      if child.group == getpgrp() { return false }
      let commandSession = isUnderLock ? Self.ownSession : state.commandID
      let allowsDaemons = keepsDaemons && state.ending == .byItself
      if allowsDaemons, child.session != commandSession {
        state.daemons.append(child)
        return false
      }
      return true
    }
  }

  /// Whether all processes of the run have ended. It also kills those that were forked during a kill, and tells the
  /// watchdog which are left.
  func poll() -> Bool {
    let members = members.map(\.identifier)
    ProcessSpawner.shared.reapOrphans(telling: watchdog)
    if state.withLockedValue({ $0.ending }) == .killed {
      for member in members { kill(member, SIGKILL) }
    }
    if !members.isEmpty { updateWatchdog() }
    return members.isEmpty
  }

  // MARK: Signals

  /// The processes in the command's groups.
  var job: [ProcessStatus] {
    let members = members
    let groups = groups
    return members.filter { groups.contains($0.group) }
  }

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
    recordEnding(.killed)
    send([SIGKILL], to: rememberingDaemons(among: members))
  }

  /// Adds the daemons among these processes to `endedDaemons`, and returns all of the processes.
  private func rememberingDaemons(among members: [ProcessStatus]) -> [ProcessStatus] {
    for member in members where member.session != Self.ownSession && !member.refusesSignals {
      state.withLockedValue { $0.endedDaemons[member.identifier] = member }
    }
    return members
  }

  /// Signals the command's groups, and then the processes outside them. The groups come first, because listing the
  /// processes reads files, which may be slow.
  private func send(_ signals: [Int32], to members: @autoclosure () -> [ProcessStatus]) {
    // Once the command is reaped, its group's ID may belong to somebody else.
    let commandGroup = state.withLockedValue { $0.isReaped ? nil : $0.commandID }
    let groups = [watchdog?.groupID, commandGroup].compactMap(\.self)
    for signal in signals {
      for group in groups { kill(-group, signal) }
    }
    for member in members() where !groups.contains(member.group) {
      for signal in signals { kill(member.identifier, signal) }
    }
  }
}
