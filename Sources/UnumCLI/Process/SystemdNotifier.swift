// Tells systemd that the node has started, that it still works, what its status is, and that it is stopping. The
// messages are lines of text in datagrams to a socket that systemd names in the environment (see `man sd_notify`).
//
// A node counts as started once its first wait for the cluster's value is over, so units that are ordered after it can
// read that value. This takes milliseconds in a running cluster, and three seconds at most without other nodes. Waiting
// for `/readyz` could take days with incompatible seeds, and systemd would kill the node every 90 s.

import Logging
import SystemPackage
import Unum
import UnumHTTP
import UnumText

struct SystemdNotifier: Equatable, Sendable {
  /// The notification socket: a path, or `@` and an abstract name.
  let socket: String
  /// The time between two watchdog pings; nil if the service manager wants none.
  let watchdogInterval: Duration?

  /// Takes the values of `NOTIFY_SOCKET`, `WATCHDOG_USEC` and `WATCHDOG_PID`, and this process's ID; nil without a
  /// socket. We send pings only if `WATCHDOG_PID` is unset or ours, because we may have inherited the variables from a
  /// watched parent.
  init?(socket: String?, interval: String?, watched: String?, process: Int) {
    guard let socket, socket.hasPrefix("/") || socket.hasPrefix("@") else { return nil }
    self.socket = socket
    let watchedProcess = watched ?? ""
    let isWatched = watchedProcess.isEmpty || watchedProcess == "\(process)"
    watchdogInterval = isWatched ? Self.pingInterval(forTimeout: interval) : nil
  }

  /// Half of `WATCHDOG_USEC`, as systemd advises, so that one late ping does no harm.
  private static func pingInterval(forTimeout text: String?) -> Duration? {
    guard let text, let timeout = Int64(text) else { return nil }
    let microseconds = timeout / 2
    guard microseconds > 0 else { return nil }
    return .microseconds(microseconds)
  }

  /// The service manager that started this process; nil if none expects notifications.
  static var current: SystemdNotifier? {
    SystemdNotifier(
      socket: CurrentProcess.variable("NOTIFY_SOCKET"), interval: CurrentProcess.variable("WATCHDOG_USEC"),
      watched: CurrentProcess.variable("WATCHDOG_PID"), process: CurrentProcess.identifier)
  }

  /// The message to send when the node stops. With a drain time, the message also extends systemd's timeout.
  static func stoppingMessage(drainTime: Duration) -> String {
    // Clear the status, or `systemctl status` would show a stopped node's last state as if it were current.
    let message = "STOPPING=1\nSTATUS="
    guard drainTime > .zero else { return message }
    // The rest of a stop may take five seconds, and a busy machine gets five more.
    let timeout = drainTime + .seconds(10)
    let microseconds = timeout.components.seconds * 1_000_000
    return message + "\nEXTEND_TIMEOUT_USEC=\(microseconds)"
  }
}

extension SystemdNotifier {
  /// Reports on a node until it stops or the task is cancelled.
  func report(on server: UnumServer, drainTime: Duration, logger: Logger) async {
    await withTaskGroup(of: Void.self) { tasks in
      if let watchdogInterval {
        tasks.addTask { try? await pingWatchdog(every: watchdogInterval, server, logger) }
      }
      tasks.addTask { await reportStatus(of: server, logger) }
      var hasSentReady = false
      for await readiness in server.node.readinessUpdates where readiness != .starting {
        if readiness == .leaving { break }
        if !hasSentReady { await send("READY=1\n" + SystemdNotifier.status(of: server), logger) }
        hasSentReady = true
      }
      // Send this after the loop, because a graceful shutdown may end the updates before `.leaving` arrives.
      if !Task.isCancelled { await send(SystemdNotifier.stoppingMessage(drainTime: drainTime), logger) }
    }
  }

  /// The message with the text that `systemctl status` shows, which is empty for a node that is leaving.
  private static func status(of server: UnumServer) -> String {
    guard server.node.readiness != .leaving, let status = server.node.localStatus else { return "STATUS=" }
    let count = status.count ?? ValueCount(of: status.members, size: status.size)
    var summary = status.stamp == nil ? "No value yet" : StatusText.value(status)
    let activeCount = status.members.count(where: \.isActive)
    summary += "; \(activeCount) of \(count.all) members active"
    let missing = MissingNodes(names: count.gone + count.dead, size: status.size, activeCount: activeCount)
    if !missing.names.isEmpty, !status.hasIsolationAlarm {
      let state = status.missingNodes.areAllStopped ? "stopped" : "down or unreachable"
      summary += "; \(state): \(missing.description(list: UntrustedText.abbreviatedList))"
    }
    let sentences = [summary] + status.problems.map(\.description) + status.alarms.map(\.headline) + status.notes
    let text = UntrustedText.line(sentences.joined(separator: ". "))
    return "STATUS=" + UntrustedText.prefix(text, bytes: maximumStatusSize)
  }

  /// The maximum size of a status in bytes. Systemd drops a whole message of more than 4,096 bytes, including any
  /// `READY=1` in it.
  static let maximumStatusSize = 4000

  /// Sends the status whenever it has changed. Polls twice a second, so a flood of writes costs systemd nothing.
  private func reportStatus(of server: UnumServer, _ logger: Logger) async {
    var last: String?
    while await Task.sleepUnlessCancelled(for: .milliseconds(500)) {
      let status = SystemdNotifier.status(of: server)
      if status != last { await send(status, logger) }
      last = status
    }
  }

  /// Sends watchdog pings, each only after the node has shown that it still responds. Throws once it does not.
  private func pingWatchdog(every watchdogInterval: Duration, _ server: UnumServer, _ logger: Logger) async throws {
    try await server.node.waitUntilStarted()
    while !Task.isCancelled {
      try await server.checkLiveness()
      await send("WATCHDOG=1", logger)
      try? await Task.sleep(for: watchdogInterval)
    }
  }

  /// Sends one message, and retries while the manager is busy: a lost `READY=1` would get the node killed.
  func send(_ message: String, _ logger: Logger) async {
    while true {
      do throws(Errno) {
        return try UnixDatagram.send(message, to: socket)
      } catch .wouldBlock where !Task.isCancelled {
        try? await Task.sleep(for: .milliseconds(50))
      } catch {
        return logger.warning(
          "Cannot tell the service manager at \(UntrustedText.visible(socket)): \(error)",
          metadata: ["event": "systemd_unreachable"])
      }
    }
  }
}
