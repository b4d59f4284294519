// One run of a user's command: the command and all its descendants, in whichever process group or session.
//
// This process is a child subreaper, so a descendant whose parent ends becomes our child, and cannot slip away. The run
// is therefore all that descends from us, except what was there before it: the watchdog, and the daemons of earlier
// runs.
//
// A daemon is a child of ours in a session of its own. Only a run that ends by itself may leave daemons behind. `unum
// lock` spares daemons only with `--keep-daemons`, because it cannot always recognise them. For example, `su -c` starts
// its job in a new session, so if `su` is killed, the job looks just like a daemon.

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
    /// Whether the command exited without being asked to. It stays true when we stop the command's leftover processes,
    /// which changes `ending`.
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

  /// The process groups that a terminal would signal: the watchdog's group, which the command joins, and the command's
  /// own group, in case it has made one.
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

  /// Tells the watchdog which of our children belong to the run. The watchdog also searches for the environment
  /// variable `Watchdog.marker`, but would miss a process that has overwritten its environment to set its title.
  func updateWatchdog() {
    watchdog?.follow {
      ProcessStatus.liveChildren(of: getpid()).filter(admitToRun).map(\.identifier)
    }
  }

  func commandEnded(_ termination: ProcessSpawner.Termination) {
    state.withLockedValue { $0.isReaped = true }
    switch termination {
    case .signaled, .exited(Self.timeoutStatus), .exited(Self.signalStatuses):
      recordEnding(.interrupted)
    case .exited:
      recordEnding(.byItself)
      // After an earlier interrupt or kill, `recordEnding` has changed nothing.
      state.withLockedValue { state in
        let wasUninterrupted = state.ending == .byItself
        state.commandEndedByItself = wasUninterrupted
      }
    }
  }

  /// Records that somebody has asked the run to stop, after which no further process is spared as a daemon.
  func markInterrupted() { recordEnding(.interrupted) }

  /// Counts the daemons as part of the run again, once the run turns out to have been interrupted.
  func reclaimDaemons() {
    markInterrupted()
    state.withLockedValue {
      $0.daemons = []
      $0.commandEndedByItself = false
    }
  }

  /// Excludes from the run the daemons that we lack the permission to signal, and whatever they start later. Returns
  /// those daemons.
  func abandonUnstoppableDaemons() -> [ProcessStatus] {
    let daemons = processes(where: isUnstoppableDaemon)
    state.withLockedValue { $0.daemons += daemons }
    return daemons
  }

  private func recordEnding(_ ending: Ending) {
    state.withLockedValue { $0.ending = max($0.ending, ending) }
  }

  // MARK: Processes

  /// The live processes that must end before the run is over.
  var members: [ProcessStatus] { processes { !isUnstoppableDaemon($0) } }

  /// Whether this is a daemon that we lack the permission to signal. `sudo` or a mail program may leave one behind.
  /// Waiting for such a daemon would keep the lock for good.
  private func isUnstoppableDaemon(_ process: ProcessStatus) -> Bool {
    guard isUnderLock, state.withLockedValue({ $0.commandEndedByItself }) else { return false }
    return process.session != Self.ownSession && process.refusesSignals
  }

  private func processes(where isIncluded: (ProcessStatus) -> Bool) -> [ProcessStatus] {
    var children = ProcessStatus.children(of: getpid())
    while true {
      let childrenInRun = children.compactMap(ProcessStatus.init).filter(admitToRun)
      let members = childrenInRun.flatMap(\.tree).filter(isIncluded)
      if !members.isEmpty { return members }
      // If a child has ended during the scan, we have adopted its children and missed them. So trust an empty result
      // only if our list of children has not changed.
      let before = children
      children = ProcessStatus.children(of: getpid())
      if children == before { return [] }
    }
  }

  /// Returns whether a child of ours is part of this run. A new daemon that may stay is not, and is added to `daemons`.
  private func admitToRun(_ child: ProcessStatus) -> Bool {
    state.withLockedValue { state in
      for outsider in earlierProcesses + state.daemons {
        let isSameProcess = outsider.identifier == child.identifier && outsider.startTime == child.startTime
        if isSameProcess { return false }
        let isInDaemonSession = outsider.session == child.session && outsider.session != Self.ownSession
        if isInDaemonSession { return false }
      }
      // Commands never run in our own process group. So a child in that group was inherited: a wrapper script, for
      // example, started it and then called `exec unum`.
      if child.group == getpgrp() { return false }
      // Under a lock, the command shares our session. Otherwise it leads a session, whose ID is its process ID.
      let commandSession = isUnderLock ? Self.ownSession : state.commandID
      let allowsDaemons = keepsDaemons && state.ending == .byItself
      if allowsDaemons, child.session != commandSession {
        state.daemons.append(child)
        return false
      }
      return true
    }
  }

  /// Whether all processes of the run have ended. After `killAll`, it also kills any process that escaped by being
  /// forked just then. It tells the watchdog which processes are left.
  func pollForExit() -> Bool {
    let members = members.map(\.identifier)
    ProcessSpawner.shared.reapOrphans(telling: watchdog)
    if state.withLockedValue({ $0.ending }) == .killed {
      for member in members { kill(member, SIGKILL) }
    }
    if !members.isEmpty { updateWatchdog() }
    return members.isEmpty
  }

  // MARK: Signals

  /// The members in the command's `groups`, which a shell would call its job.
  var jobMembers: [ProcessStatus] {
    let members = members
    let groups = groups
    return members.filter { groups.contains($0.group) }
  }

  /// Forwards a signal to the command's groups or to one process, and continues stopped processes so that they can act
  /// on it.
  func forward(_ signal: Int32, onlyTo process: Int32? = nil) {
    if let process { kill(process, signal) } else { sendToJob(signal) }
    if jobMembers.contains(where: \.isStopped) { continueJob() }
  }

  func continueJob() { sendToJob(SIGCONT) }

  /// Sends SIGTERM and then SIGCONT to all processes.
  func terminate() {
    markInterrupted()
    endAll(with: [SIGTERM, SIGCONT])
  }

  /// Sends SIGKILL to all processes, and to the watchdog.
  func killAll() {
    recordEnding(.killed)
    endAll(with: [SIGKILL])
  }

  /// Signals all processes of the run, and adds the daemons among them to `endedDaemons`.
  private func endAll(with signals: [Int32]) {
    let signalledGroups = sendToGroups(signals)
    let members = members
    for member in members {
      let isDaemon = member.session != Self.ownSession
      guard isDaemon, !member.refusesSignals else { continue }
      state.withLockedValue { $0.endedDaemons[member.identifier] = member }
    }
    send(signals, to: members, outside: signalledGroups)
  }

  private func sendToJob(_ signal: Int32) {
    let signalledGroups = sendToGroups([signal])
    send([signal], to: jobMembers, outside: signalledGroups)
  }

  /// Signals the command's process groups, and returns their IDs. Call it before listing the processes, because the
  /// listing reads files and may be slow.
  private func sendToGroups(_ signals: [Int32]) -> [Int32] {
    // Once the command is reaped, its group's ID may belong to somebody else.
    let commandGroup = state.withLockedValue { $0.isReaped ? nil : $0.commandID }
    let groups = [watchdog?.groupID, commandGroup].compactMap(\.self)
    for signal in signals {
      for group in groups { kill(-group, signal) }
    }
    return groups
  }

  private func send(_ signals: [Int32], to members: [ProcessStatus], outside signalledGroups: [Int32]) {
    for member in members where !signalledGroups.contains(member.group) {
      for signal in signals { kill(member.identifier, signal) }
    }
  }
}
