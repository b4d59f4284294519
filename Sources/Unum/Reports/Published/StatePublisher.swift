// A node's published state, under its own lock, and the subscribers that wait for changes.
//
// A subscriber is woken once, and then not again until it has read the state. No changes are queued: it simply reads
// the newest state. So a thousand writes a second cost no more wake-ups than the readers have time for. Rejected: a
// stream of events for each reader, which makes every write pay for every reader.

import NIOConcurrencyHelpers
import ServiceLifecycle
import UnumCore
import UnumSystem

/// The kinds of change that somebody can wait for.
package struct ChangeKinds: OptionSet, Sendable {
  package let rawValue: UInt8
  package init(rawValue: UInt8) { self.rawValue = rawValue }

  package static let value = ChangeKinds(rawValue: 1)
  package static let readiness = ChangeKinds(rawValue: 2)
  package static let members = ChangeKinds(rawValue: 4)
  package static let log = ChangeKinds(rawValue: 8)
  package static let status = ChangeKinds(rawValue: 16)
}

/// How the publisher reaches a subscriber. Both functions may be called on any thread.
package struct Wakeup: Sendable {
  /// Tells the subscriber to read the state.
  package let yield: @Sendable () -> Void
  /// Tells the subscriber that nothing more will come.
  package let finish: @Sendable () -> Void
}

final class StatePublisher: Sendable {
  private struct State {
    var published: PublishedState
    var listeners: [Int: (topics: ChangeKinds, wakeup: Wakeup)] = [:]
    var lastListenerID = 0
    var version: UInt64 = 0
    var hasEnded = false
  }

  private let state: NIOLockedValueBox<State>

  init(_ configuration: NodeConfiguration) {
    state = NIOLockedValueBox(State(published: PublishedState(configuration)))
  }

  var stamp: Stamp { state.withLockedValue { $0.published.stamp } }
  var current: Stamp? { state.withLockedValue { $0.published.current } }
  var node: NodeState { state.withLockedValue { $0.published.node } }
  var hasBegun: Bool { state.withLockedValue { $0.published.hasBegun } }
  var memberChanges: UInt64 { state.withLockedValue { $0.published.memberChanges } }
  var alarms: [Alarm] { state.withLockedValue { $0.published.alarms } }
  var statusRound: UInt64 { state.withLockedValue { $0.published.statusRound } }
  var lines: [LogLine] { state.withLockedValue { $0.published.lines } }
  var version: UInt64 { state.withLockedValue { $0.version } }

  /// Changes the state, and wakes the subscribers to this topic.
  func change(_ topic: ChangeKinds, _ body: (inout PublishedState) -> Void = { _ in }) {
    for wakeup in changeDeferringWakeups(topic, body) { wakeup.yield() }
  }

  /// Changes the state, and returns the wakeups instead of yielding them. Yield them only after releasing the node's
  /// lock, or there may be a deadlock: waking a task takes that task's lock, and a task that is being cancelled holds
  /// its own lock while it waits for the node's.
  func changeDeferringWakeups(_ topic: ChangeKinds, _ body: (inout PublishedState) -> Void) -> [Wakeup] {
    state.withLockedValue { state in
      body(&state.published)
      state.version += 1
      guard !state.listeners.isEmpty else { return [] }
      let interested = state.listeners.filter { $0.value.topics.contains(topic) }
      // A listener is woken only once, until it registers again.
      for id in interested.keys { state.listeners[id] = nil }
      return interested.map(\.value.wakeup)
    }
  }

  /// Ends all subscriptions, once the node has ended.
  func finish() {
    let listeners = state.withLockedValue { state in
      state.hasEnded = true
      return state.listeners.values
    }
    for listener in listeners { listener.wakeup.finish() }
  }

  func changes(of topics: ChangeKinds) -> ChangeSubscription { ChangeSubscription(to: topics, of: self) }

  func listener(_ wakeup: Wakeup) -> ChangeListener {
    let id = state.withLockedValue { state in
      state.lastListenerID += 1
      return state.lastListenerID
    }
    return ChangeListener { [state] topics in
      let hasEnded = state.withLockedValue { state in
        state.listeners[id] = topics.isEmpty ? nil : (topics, wakeup)
        return state.hasEnded
      }
      if hasEnded { wakeup.finish() }
    }
  }
}

/// A subscriber that is called back, and so needs no task.
package final class ChangeListener {
  /// Sets the topics that the subscriber waits for. An empty set unsubscribes it.
  private let register: (ChangeKinds) -> Void

  fileprivate init(register: @escaping (ChangeKinds) -> Void) { self.register = register }

  deinit { register([]) }

  /// Asks for one wakeup, at the next change of these topics. Call it before reading, so that no change is missed.
  package func listen(to topics: ChangeKinds) { register(topics) }
}

/// Tells a task when to read the state: at once, and then after each change.
package final class ChangeSubscription {
  /// Lets others trigger an extra read with `yield`, or end the subscription with `finish`.
  package let wakeup: Wakeup
  private var signals: AsyncStream<Void>.Iterator
  private let listener: ChangeListener
  private let topics: ChangeKinds

  fileprivate init(to topics: ChangeKinds, of publisher: StatePublisher) {
    let (stream, continuation) = AsyncStream.makeStream(of: Void.self, bufferingPolicy: .bufferingNewest(1))
    continuation.yield()
    self.topics = topics
    signals = stream.makeAsyncIterator()
    wakeup = Wakeup(yield: { continuation.yield() }, finish: { continuation.finish() })
    listener = publisher.listener(wakeup)
  }

  /// Returns when it is time to read the state; false if the node has ended, or the task is cancelled.
  package func next() async -> Bool {
    let hasSignal = await signals.next(isolation: #isolation) != nil
    guard hasSignal, !Task.isCancelled else { return false }
    listener.listen(to: topics)
    return true
  }

  /// Waits as `next` does, but also returns false once the caller's service is told to stop, even before the node is.
  func nextUntilShutdown() async -> Bool {
    await withGracefulShutdownHandler {
      await next()
    } onGracefulShutdown: { [wakeup] in
      wakeup.finish()
    }
  }

  /// Waits until the condition holds; returns false if the time is up, or the changes end first.
  package func wait(atMost time: Duration, until condition: () -> Bool) async -> Bool {
    await withTaskGroup(of: Void.self) { tasks in
      tasks.addTask { [wakeup] in
        do {
          try await CancellableTimer.sleep(for: time)
          wakeup.finish()
        } catch {
          // The timer was cancelled, because the wait is over.
        }
      }
      defer { tasks.cancelAll() }
      while await next() {
        if condition() { return true }
      }
      return false
    }
  }
}
