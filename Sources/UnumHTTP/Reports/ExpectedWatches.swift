// Which of the watches that the operator expects are running.
//
// An open stream does not prove that, because the kernel of a hung or paused process keeps acknowledging our bytes. So
// a watch may promise heartbeats, and then counts only while they arrive. Opening a stream is no heartbeat: a watch
// whose output hangs may still reconnect in the background.

import Unum
import UnumCore
import UnumText

struct ExpectedWatches {
  /// What a stream's request says about its watch.
  struct Stream {
    let name: String
    let promisesHeartbeats: Bool
  }

  /// How long a heartbeat counts. Watches send one every 15 s, so a late or lost one raises no alarm. With a longer
  /// time, the alarm about a hung watch would take more than a minute.
  private static let heartbeatLifetime: Duration = .seconds(45)

  private let names: Set<String>
  /// The open streams with expected names, by slot.
  private var streams: [Int: Stream] = [:]
  /// By name. Only expected names are recorded, so that clients cannot make this grow.
  private var lastHeartbeats: [String: Instant] = [:]

  init(names: Set<String>) { self.names = names }

  mutating func streamOpened(_ stream: Stream, inSlot number: Int) {
    if names.contains(stream.name) { streams[number] = stream }
  }

  mutating func streamEnded(inSlot number: Int) { streams[number] = nil }

  mutating func heartbeatReceived(from name: String, at now: Instant) {
    if names.contains(name) { lastHeartbeats[name] = now }
  }

  /// The alarm about the watches that are not connected, or that hang.
  func alarm(of nodeName: String, at now: Instant) -> Alarm? {
    let connected = Set(streams.values.map(\.name))
    let running = streams.values.filter { isRunning($0, at: now) }.map(\.name)
    let absent = names.subtracting(connected).sorted().map { UntrustedText.quoted($0) }
    let silent = connected.subtracting(running).sorted().map { UntrustedText.quoted($0) }

    var facts = absent.map { "the watch \($0) is not connected to \(nodeName)" }
    facts += silent.map { "the watch \($0) is connected to \(nodeName), but its heartbeats do not arrive" }
    guard !facts.isEmpty else { return nil }
    let remedyIfSilent = "Check whether its first run has succeeded, and whether it is paused or its output hangs"
    let remedy = absent.isEmpty ? remedyIfSilent : nil
    return Alarm(.watchMissing, facts.joined(separator: "; "), remedy: remedy)
  }

  private func isRunning(_ stream: Stream, at now: Instant) -> Bool {
    guard stream.promisesHeartbeats else { return true }
    guard let lastHeartbeat = lastHeartbeats[stream.name] else { return false }
    return now < lastHeartbeat + Self.heartbeatLifetime
  }
}
