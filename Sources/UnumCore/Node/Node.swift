// A node: the whole protocol as one value.
//
// `handle` takes each event together with the time, and returns what to do, in order. A node reads no clock, opens no
// socket, waits for nothing and draws its randomness from its own seed, so that the same events give the same effects
// in every process, and a thousand nodes run in one simulation.
//
// The parts own their state and know nothing about each other. `Node` only connects them: it hands a part what it may
// read (`Context`), carries its decisions to the parts that they concern, and empties the outbox. This file dispatches
// events and timers. `Node+Receiving` handles members' datagrams, `Node+Joining` strangers and readiness,
// `Node+Merging` claims and suspicions, `Node+Writes` the value, and `Node+Output` everything that comes out. Rejected:
// parts that call each other through protocols, which hides that they all change one member list.

/// One node of a cluster.
package struct Node: Equatable, Sendable {
  var context: Context
  var generator: Generator
  var counters = Counters()
  var outbox = Outbox()
  /// The hash of the cluster's name, which every datagram carries.
  let cluster: UInt64
  let cookies: Cookies
  /// The sum of all stalls of this process. It is subtracted from the clock that the parts see and added to the
  /// deadline that callers see, and so moves all deadlines of all parts at once.
  var stalled = Duration.zero
  /// The latest time to call `handle` again, with `.timePassed` if nothing else happens. It moves with every event.
  package private(set) var nextDeadline: Instant

  // Value
  /// Visible to the simulation, which reads the stamp after each step: a call would copy the whole node.
  package internal(set) var register: Register
  var writes: PendingWrites

  // Dissemination
  var push: Push
  var rumours = Rumours()
  var antiEntropy: AntiEntropy
  var copies = CopyWaits()
  var spreadTime = SpreadTime()
  var ticker: NotifyTicker

  // Detection
  var probe: Probe
  var suspicions: Suspicions
  var sentinels = Sentinels()
  var relays = Relays()
  var refutation: Refutation

  // Joining
  var book: AddressBook
  var verifications = Verifications()
  var admission: AdmissionControl
  var readiness: ReadinessGate
  var reachability: Reachability
  var leaving = Leaving()
  var skew: SkewWatch

  var pending: PendingRequests
  var summaries: Summaries
  /// The last readiness that an effect announced.
  var announcedReadiness = ReadinessState.starting
  var hasBeenReady = false
  var forgetAt: Instant

  /// - Parameters:
  ///   - seed: seeds the node's random choices. An observer who watches them for long enough may find it out.
  ///   - key: generates the numbers that must be unguessable. A real node gets it from the system, a simulated one from
  ///     the seed.
  ///   - now: the time of the start; its wall clock is the first incarnation.
  ///   - restored: the write that the node held when it last ran. Read it from `stamp` before the first event: no
  ///     effect announces it.
  ///   - lastSeen: where members were when the node last ran. It contacts them there, as it does lost members.
  package init(
    identity: Identity, settings: Settings, seed: UInt64, key: SecretKey, now: Now,
    restored: Write = .initial, lastSeen: [LastSeen] = []
  ) {
    let start = now.monotonic
    var identity = identity
    identity.name = Wire.truncated(identity.name)
    let record = Record(identity, incarnation: Node.firstIncarnation(at: now))
    context = Context(
      identity: identity, settings: settings, now: now,
      members: Membership(ourselves: MemberEntry(record: record, since: start)))
    cluster = Hash.of(settings.cluster)
    generator = Generator(seed: seed)
    pending = PendingRequests(key: key)
    cookies = Cookies(key: key.derived(for: 1))
    register = Register(restored, at: start)
    writes = PendingWrites(hasDisk: settings.hasDisk, stored: restored.stamp)
    push = Push(at: start, settings)
    // A random phase; otherwise nodes that start together would probe and notify together for ever.
    let phase = Duration.microseconds(generator.below(Int(settings.period.microseconds)))
    probe = Probe(at: start + phase)
    suspicions = Suspicions(at: start)
    refutation = Refutation(at: start)
    admission = AdmissionControl(key: key.derived(for: 0), at: start, settings)
    antiEntropy = AntiEntropy(at: start, settings)
    book = AddressBook(seeds: settings.seeds.count, at: start)
    readiness = ReadinessGate(restored: restored.stamp, at: start, settings)
    summaries = Summaries(at: start, settings)
    reachability = Reachability(at: start)
    skew = SkewWatch(at: start)
    let firstNotify = Duration.microseconds(generator.below(Int(max(settings.notifyInterval.microseconds, 1))))
    ticker = NotifyTicker(at: start + firstNotify)
    forgetAt = start + Node.forgetInterval
    nextDeadline = start
    book.restore(lastSeen, except: identity.address, at: now, settings, using: &generator)
  }

  package var identity: Identity { context.identity }
  package var settings: Settings { context.settings }

  /// Handles an event and returns what to do about it, in order.
  /// - Parameter moreFollow: whether the caller has another event waiting, and will pass it in at once. Timers wait for
  ///   the last event, so that the node neither judges a member nor pushes a stamp before it has read its input.
  package mutating func handle(_ event: Event, at real: Now, moreFollow: Bool = false) -> [Effect] {
    let changes = context.members.changes
    advance(to: real)
    giveUpStampIfAboveCeiling()
    switch event {
    case .timePassed: break
    case .received(let bytes, let source): receive(bytes, from: source)
    case .dropped(let reason, let source): receivedUnreadable(reason, from: source)
    case .setRequested(let value, let request): handleWrite(value, request)
    case .notified(let stamp, let lineage, let notifier, let request):
      handleNotify(stamp, lineage, by: notifier, request)
    case .resolved(let seed, let addresses, let failure):
      book.resolved(seed, addresses, failure: failure, context, using: &generator, into: &outbox)
      if book.hasLookedUpAll { readiness.lookedUp(at: context.time, context.settings) }
    case .connectionRefused(let address): noteRefusedConnection(by: address)
    case .notifyDelivered(let address, let isTaken): noteDeliveredNotify(to: address, isTaken: isTaken)
    case .connectionEnded(let address): noteLostConnection(to: address)
    case .portAnswered(let address, let isOpen): notePort(at: address, isOpen: isOpen)
    case .copiesWanted(let stamp, let goal, let time, let request):
      handleCopiesWanted(stamp, goal, within: time, request)
    case .copiesUnwanted(let request): copies.end(request, at: context.time)
    case .stored: finishStoring()
    case .storeFailed(let reason): stopStoring(reason)
    case .moved(let identity): move(to: identity)
    case .leaveRequested: leave()
    }
    announceReadiness()
    if !moreFollow { nextDeadline = runTimers() + stalled }
    if context.members.changes != changes { emit(.publishMembers) }
    return flush()
  }

  /// Sets the time, and detects whether this process was stopped meanwhile.
  ///
  /// This comes first in every event: after a stop, waiting datagrams arrive before timers, and would be judged by
  /// deadlines that passed while this process could not act.
  private mutating func advance(to real: Now) {
    // The process was running at the last event, even if a timer was still due afterwards.
    let late = real.monotonic - max(nextDeadline, context.time + stalled)
    if late > context.settings.stallThreshold { notice(stall: late) }
    let monotonic = max(real.monotonic - stalled, context.time)
    context.now = Now(monotonic: monotonic, wall: real.wall)
  }

  /// Handles a stall. All deadlines except those of refutations move by its length, nobody is accused because of it,
  /// and we trust ourselves less for a while (this is what Lifeguard's local health is for).
  private mutating func notice(stall: Duration) {
    stalled += stall
    counters.count(.stall)
    probe.worsenHealth(by: 1, context.settings)
    refutation.noteStall(of: stall)
    emit(.report(.stalled(stall)))
    if stall > context.settings.tombstoneLifetime { rejoin() }
  }
}

extension Node {
  /// The timers. Each is one case, and the compiler demands its deadline and what runs when it is due.
  ///
  /// There are no timer objects: a deadline is a number that its part keeps, and after each event all due timers run,
  /// in the order of the cases. Readiness comes first, because every datagram says whether we vouch for our stamp; then
  /// leaving and refuting, which change how others see us; then the timers that judge members, because the later ones
  /// choose among active members; and pushes and reports last, so that they include everything that changed. Pings for
  /// copies follow pushes: a member that got a write by ping would push it on, although it is already on its way to
  /// everybody. The cases have numbers, so that iterating over them needs no list. Rejected: a queue of timers (it
  /// allocates, and a part that changes its mind would have to search it).
  private enum Timer: UInt8 {
    case readiness, leaving, book, reachability, verifications, refutation, relays, sentinels, suspicions, probe
    case tombstones, antiEntropy, ticker, push, earlyWrites, disk, copies, summaries
  }

  @inline(__always)
  private func deadline(of timer: Timer) -> Instant {
    switch timer {
    case .readiness: readiness.vouches ? .distantFuture : readiness.deadline(context)
    case .earlyWrites: writes.earlyDeadline
    case .disk: writes.diskDeadline
    case .leaving: leaving.deadline(context)
    case .refutation: refutation.deadline
    case .relays: relays.deadline
    case .verifications: verifications.deadline
    case .sentinels: sentinels.deadline
    case .suspicions: suspicions.deadline
    case .probe: probe.deadline(context.settings)
    case .book: book.deadline
    case .reachability: reachability.deadline
    case .antiEntropy: antiEntropy.deadline(context.settings)
    case .ticker: ticker.deadline
    case .tombstones: forgetAt
    case .copies: copies.deadline
    case .push: push.deadline
    case .summaries: summaries.deadline
    }
  }

  private mutating func run(_ timer: Timer) {
    switch timer {
    case .readiness:
      readiness.advance(context, into: &outbox)
      announceReadiness()
    case .earlyWrites: refuseEarlyWrites()
    case .disk: stopStoring("no answer for \(PendingWrites.diskTimeout.microseconds / 1_000_000) s")
    case .leaving: leaving.advance(context, using: &generator, into: &outbox)
    case .refutation: refute()
    case .relays: for silent in relays.advance(at: context.time, into: &outbox) { probe.prioritize(silent, context) }
    case .verifications: askWhetherReached(verifications.advance(context, into: &outbox))
    case .sentinels: watchMembers()
    case .suspicions: judgeSuspects()
    case .probe: if let failure = probe.advance(context, using: &generator, into: &outbox) { beginSuspicion(failure) }
    case .book: book.advance(isWaiting: !readiness.vouches, context, using: &generator, into: &outbox)
    case .reachability:
      reachability.judge(at: context.time, into: &outbox)
      reachability.advance(context, isLeaving: leaving.isUnderWay, using: &generator, into: &outbox)
    case .antiEntropy: antiEntropy.advance(context, using: &generator, into: &outbox)
    case .ticker:
      ticker.advance(
        register.stamp, register.lineage, watched: sentinels.next(at: context.time), context, using: &generator,
        into: &outbox)
    case .tombstones: forget()
    case .copies:
      copies.advance(
        register.ancestry, of: register.latest.stamp, onOwnDisk: writes.hasDisk ? writes.stored : nil, context,
        using: &generator, into: &outbox)
    case .push:
      send(push.advance(register.stamp, loss: probe.loss, context, using: &generator))
    case .summaries: summaries.advance(register.stamp, context, into: &outbox)
    }
  }

  /// Runs all due timers, each once.
  /// - Returns: the earliest deadline after that. Usually no timer is due, and one pass finds it.
  mutating func runTimers() -> Instant {
    var (number, earliest, hasRun) = (0 as UInt8, Instant.distantFuture, false)
    while let timer = Timer(rawValue: number) {
      let deadline = deadline(of: timer)
      if deadline <= context.time {
        run(timer)
        hasRun = true
      } else {
        earliest = min(earliest, deadline)
      }
      number += 1
    }
    guard hasRun else { return earliest }
    announceReadiness()
    return earliestDeadline()
  }

  /// Inlined; otherwise the compiler copies the whole node, 1.8 kB, to call it after each event.
  @inline(__always)
  private func earliestDeadline() -> Instant {
    var (number, earliest) = (0 as UInt8, Instant.distantFuture)
    while let timer = Timer(rawValue: number) {
      earliest = min(earliest, deadline(of: timer))
      number += 1
    }
    return earliest
  }

  private mutating func forget() {
    forgetAt = context.time + Node.forgetInterval
    for member in context.retention.forgetExpired(in: &context.members, at: context.time) {
      emit(.report(.memberForgotten(name: member.name, member.address)))
    }
  }

  /// How often we look for tombstones to forget; six seconds more or less do not matter here.
  package static let forgetInterval: Duration = .seconds(6)
}
