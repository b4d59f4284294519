// Tools for writing planted bugs.
//
// A `Mutation` has one hook for each thing that enters or leaves a node, such as `event`, `effects` and `status`. Each
// method here sets one hook, and replaces what that hook did before.

import UnumCore
import UnumSimulation

/// The cluster's hash in the datagrams of trials without voters.
let defaultClusterHash = Hash.of(Settings().cluster)

// MARK: Bugs on one host, by default `PlantedBug.host`

extension Mutation {
  mutating func changeEffects(on buggyHost: Int = PlantedBug.host, _ change: @escaping (Event, [Effect]) -> [Effect]) {
    effects = { host, event, effects in
      host == buggyHost ? change(event, effects) : effects
    }
  }

  mutating func addAfterEachPublish(_ extraEffects: [Effect]) {
    changeEffects { _, effects in
      guard effects.contains(where: \.isPublish) else { return effects }
      return effects + extraEffects
    }
  }

  mutating func changeSentMessages(on buggyHost: Int = PlantedBug.host, _ change: @escaping (inout Message) -> Void) {
    changeEffects(on: buggyHost) { _, effects in
      effects.rewritten { message, _ in change(&message) }
    }
  }

  mutating func changeReceipts(_ change: @escaping (inout Receipt) -> Void) {
    changeEffects { _, effects in
      effects.changingResults { _, result in
        guard case .copied(var receipt) = result else { return result }
        change(&receipt)
        return .copied(receipt)
      }
    }
  }

  /// `change` returns nil to drop an event.
  mutating func changeEvents(_ change: @escaping (Event) -> Event?) {
    event = { host, event in
      host == PlantedBug.host ? change(event) : event
    }
  }

  mutating func changeReceivedMessages(
    in cluster: UInt64 = defaultClusterHash, _ change: @escaping (inout Message) -> Void
  ) {
    changeEvents { $0.rewritten(in: cluster, change) }
  }

  mutating func changeSettings(_ change: @escaping (inout Settings) -> Void) {
    settings = { host, settings in
      host == PlantedBug.host ? modified(settings, by: change) : settings
    }
  }

  mutating func changeStatus(_ change: @escaping (inout StatusSnapshot) -> Void) {
    status = { host, status in
      host == PlantedBug.host ? modified(status, by: change) : status
    }
  }
}

// MARK: Bugs on all hosts

extension Mutation {
  /// `change` returns nil to drop an effect.
  mutating func mapEffectsOnAllHosts(_ change: @escaping (Effect) -> Effect?) {
    effects = { _, _, effects in effects.compactMap(change) }
  }

  mutating func changeReceivedMessagesOnAllHosts(
    in cluster: UInt64 = defaultClusterHash, _ change: @escaping (inout Message) -> Void
  ) {
    event = { _, event in event.rewritten(in: cluster, change) }
  }

  mutating func changeSettingsOnAllHosts(_ change: @escaping (inout Settings) -> Void) {
    settings = { _, settings in modified(settings, by: change) }
  }

  mutating func changeStatusOnAllHosts(_ change: @escaping (inout StatusSnapshot) -> Void) {
    status = { _, status in modified(status, by: change) }
  }

  /// Gives a bug access to the time, which the other hooks do not get.
  mutating func observeClocks() -> ObservedClocks {
    let clocks = ObservedClocks()
    clock = { host, now in
      clocks.readings[host] = now.monotonic
      return now
    }
    return clocks
  }
}

private func modified<Value>(_ value: Value, by change: (inout Value) -> Void) -> Value {
  var copy = value
  change(&copy)
  return copy
}

// MARK: What bugs remember

/// The latest reading of each host's monotonic clock.
final class ObservedClocks {
  fileprivate var readings: [Int: Instant] = [:]

  subscript(host: Int) -> Instant { readings[host] ?? Instant(microseconds: 0) }
}

/// The cookies on members' datagrams to one host. A bug uses them to pass off an unverified peer as a member.
struct SeenCookies {
  private var cookies: [Address: UInt64] = [:]

  /// Records the cookie, if the event is a datagram that a host has sent from its own address.
  mutating func observe(_ event: Event) {
    guard let sender = event.message?.sender, sender.address == event.source, sender.address.isHost else { return }
    cookies[sender.address] = sender.cookie
  }

  /// The member's cookie, or 0 if none was seen.
  subscript(address: Address) -> UInt64 { cookies[address] ?? 0 }
}

// MARK: Events and effects

extension Address {
  /// Whether the address belongs to a simulated host, and not to an outsider.
  var isHost: Bool { Host.slot(of: self) != nil }
}

extension Event {
  var isReceived: Bool { source != nil }

  /// The source address of a datagram; nil for other events.
  var source: Address? {
    guard case .received(_, let source) = self else { return nil }
    return source
  }

  var message: Message? { message(in: defaultClusterHash) }

  /// The message in a datagram; nil for other events, and for bytes that do not decode.
  func message(in cluster: UInt64) -> Message? {
    guard case .received(let bytes, _) = self else { return nil }
    return try? Wire.decode(bytes, cluster: cluster)
  }

  /// The datagram with a changed message and a correct checksum. Other events stay as they are.
  func rewritten(
    from newSource: Address? = nil, in cluster: UInt64 = defaultClusterHash, _ change: (inout Message) -> Void
  ) -> Event {
    guard let source, let original = message(in: cluster) else { return self }
    let changed = modified(original, by: change)
    if changed == original, newSource == nil { return self }
    return .received(Wire.encode(changed, cluster: cluster), from: newSource ?? source)
  }
}

extension Effect {
  var isPublish: Bool { if case .publish = self { true } else { false } }
  var isCompletion: Bool { if case .complete = self { true } else { false } }
  var isSend: Bool { if case .send = self { true } else { false } }
}

extension [Effect] {
  /// The effects with a changed message and a correct checksum in each datagram.
  func rewritten(in cluster: UInt64 = defaultClusterHash, _ change: (inout Message, _ to: Address) -> Void) -> [Effect]
  {
    map { effect in
      guard case .send(let bytes, let destination) = effect else { return effect }
      guard let original = try? Wire.decode(bytes, cluster: cluster) else { return effect }
      var message = original
      change(&message, destination)
      if message == original { return effect }
      return .send(Wire.encode(message, cluster: cluster), to: destination)
    }
  }

  /// The effects with changed results for clients.
  func changingResults(_ change: (RequestID, RequestResult) -> RequestResult) -> [Effect] {
    map { effect in
      guard case .complete(let request, let result) = effect else { return effect }
      return .complete(request, change(request, result))
    }
  }

  /// The effects with a changed stamp in each successful result.
  func changingResultStamps(_ change: (inout Stamp) -> Void) -> [Effect] {
    changingResults { _, result in
      guard case .done(let stamp) = result else { return result }
      return .done(modified(stamp, by: change))
    }
  }
}
