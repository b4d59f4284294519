// How a forecast is made.
//
// One cluster goes through three phases, each of which measures one thing without disturbing another. First it comes
// up. Then it runs for the given time while some of its processes are killed and nobody writes: that measures
// detection, false alarms and what idling costs. Finally clients write, one write after the other: that measures how
// fast a write spreads and what it costs. The phases share a cluster, because bringing up a hundred nodes costs as much
// as running them for half a minute.

internal import UnumCore

/// A scenario being run. It cannot be copied, because a copy would only repeat the same cluster.
struct ForecastRun: ~Copyable {
  private let scenario: Scenario
  private var cluster: Cluster
  private var observer: ForecastObserver
  private var forecast: Forecast
  private var generator: Generator
  /// False alarms before the second phase.
  private var alarmsBefore = FalseAlarms()

  /// The time after which round trips have been measured, and rumours of joins and deaths have ended.
  static let warmUp: Duration = .seconds(5)
  /// The pause between two writes. It exceeds the 0.12 s in which the rate limit recovers from one write's pushes
  /// (`Settings.pushRate`). Each pause is 0.5 to 1.5 times this, so that writes meet probes in all their phases.
  static let writeSpacing: Duration = .milliseconds(400)
  /// Anything slower counts as never. Probes and pulls repair whatever they can within seconds.
  private static let timeLimit: Duration = .seconds(30)
  /// How often the log is read, in virtual time. Joining and detection are exact all the same.
  private static let checkInterval: Duration = .milliseconds(20)

  init(_ scenario: Scenario) {
    self.scenario = scenario
    cluster =
      Experiment(
        hosts: scenario.nodes, conditions: scenario.conditions, settings: scenario.settings, seed: scenario.seed
      ).started()
    observer = ForecastObserver(nodes: scenario.nodes)
    forecast = Forecast(scenario: scenario)
    generator = Generator(seed: scenario.seed, for: "forecast")
  }

  // MARK: Phases

  /// All processes start at once and find each other.
  mutating func comeUp(_ progress: (Double) -> Void) throws(Violation) {
    let start = cluster.time
    let share = scenario.phases.life
    let isWhole = try pass(ForecastRun.timeLimit) { observer in
      progress(share * observer.acquaintance)
      return observer.isWhole
    }
    forecast.joining = isWhole ? observer.lastChange - start : nil
    try pass(ForecastRun.warmUp)
    progress(share)
  }

  /// Nobody writes; some processes are killed, at moments spread over the time and unrelated to any period.
  mutating func live(_ progress: (Double) -> Void) throws(Violation) {
    let start = cluster.time
    observer.begin(at: start)
    alarmsBefore = cluster.membershipLog.falseAlarms
    let before = cluster.sent
    var victims = Array(0..<scenario.nodes)
    generator.shuffle(&victims)
    let losses = scenario.kills + scenario.vanishings
    for (number, victim) in victims.prefix(losses).enumerated() {
      // The middle of its share of the time, and up to a quarter of the share earlier or later.
      let share = scenario.duration.microseconds / Int64(losses)
      let place = Int64(number) * share + share / 4 + Int64(generator.below(Int(share / 2) + 1))
      let isMachine = number >= scenario.kills
      cluster.schedule(isMachine ? .vanish(victim) : .crash(victim), at: start + .microseconds(place))
      forecast.losses.append(Forecast.Loss(node: victim, isMachine: isMachine, time: .microseconds(place)))
    }
    let (from, to) = scenario.phases
    // A hundred updates are about as many as the progress bar has cells.
    for part in 1...100 {
      let end = start + .microseconds(scenario.duration.microseconds * Int64(part) / 100)
      try pass(end - cluster.time)
      progress(from + (to - from) * Double(part) / 100)
    }
    forecast.perSecond = (cluster.sent - before).divided(by: nodeSeconds(from: start))
    observer.endTimeline(at: cluster.time)
    let killed = forecast.losses.map(\.node)
    try pass(ForecastRun.timeLimit) { $0.knowsDead(killed) }
  }

  /// Clients write, each on a random running node, one after the other.
  fileprivate mutating func write(_ progress: (Double) -> Void) throws(Violation) {
    guard scenario.writes > 0 else { return }
    if let rate = scenario.writeRate { return try stream(perSecond: rate) }
    let running = cluster.running
    let quiet = try idleRate(running)
    let start = cluster.time
    let before = cluster.sent
    let first = scenario.phases.writes
    for number in 0..<scenario.writes {
      let wait = ForecastRun.writeSpacing.microseconds
      try pass(.microseconds(wait / 2 + Int64(generator.below(Int(wait)))))
      // No two values are the same, and none is the initial value.
      forecast.spreads.append(
        try spread(of: Int64(1000 + number), from: generator.pick(running), running))
      progress(first + (1 - first) * Double(number + 1) / Double(scenario.writes))
    }
    let seconds = (cluster.time - start).inSeconds
    let all = (cluster.sent - before).divided(by: Double(running.count))
    let count = Double(scenario.writes)
    let packets = all.packets - quiet.packets * seconds
    let bytes = all.bytes - quiet.bytes * seconds
    // What writes add may be lost in the noise of everything else; then no figure is given.
    if packets > 0, bytes > 0 { forecast.perWrite = Traffic.Rate(packets: packets / count, bytes: bytes / count) }
  }

  /// Clients write without waiting for each other.
  private mutating func stream(perSecond rate: Int) throws(Violation) {
    try pass(ForecastRun.warmUp)
    forecast.stream = WriteStream.run(
      on: &cluster, writes: scenario.writes, perSecond: Double(rate), using: &generator)
    try cluster.check()
    observer.read(cluster)
  }

  /// What a node sends in a second if nobody was killed just before. We compare writes with that.
  private mutating func idleRate(_ running: [Int]) throws(Violation) -> Traffic.Rate {
    try pass(ForecastRun.warmUp)
    let before = cluster.sent
    try pass(ForecastRun.warmUp)
    return (cluster.sent - before).divided(by: Double(running.count) * ForecastRun.warmUp.inSeconds)
  }

  /// Adds the figures that only the whole run has.
  consuming func finished() -> Forecast {
    let running = cluster.running
    for index in forecast.losses.indices {
      let loss = forecast.losses[index]
      // A node that listed it as dead before it was killed has detected nothing.
      let delays = running.map { observer.death(of: loss.node, by: $0) - observer.start - loss.time }.filter {
        $0 >= .zero
      }
      let known = delays.filter { $0 < ForecastRun.timeLimit + scenario.duration }
      forecast.losses[index].first = known.min()
      forecast.losses[index].all = known.count == delays.count ? delays.max() : nil
    }
    forecast.falseAlarms = cluster.membershipLog.falseAlarms - alarmsBefore
    forecast.nodeTime = .microseconds(Int64(nodeSeconds(from: observer.start) * 1_000_000))
    forecast.timeline = observer.timeline
    forecast.hash = cluster.trace.hash
    return forecast
  }

  // MARK: Steps

  /// Runs for this long, or until the condition holds, and reads the membership log.
  /// - Returns: whether the condition held.
  @discardableResult
  private mutating func pass(
    _ duration: Duration, until isDone: (ForecastObserver) -> Bool = { _ in false }
  ) throws(Violation) -> Bool {
    let end = cluster.time + duration
    while cluster.time < end {
      cluster.run(until: min(end, cluster.time + ForecastRun.checkInterval))
      try cluster.check()
      observer.read(cluster)
      if isDone(observer) { return true }
    }
    return false
  }

  /// Writes on a node and waits until all hold it.
  private mutating func spread(of value: Int64, from node: Int, _ running: [Int]) throws(Violation) -> Forecast.Spread {
    let start = cluster.time
    cluster.perform(.set(node, value))
    let stamp = cluster.stamp(of: node)
    var isComplete = false
    while !isComplete && cluster.time - start < ForecastRun.timeLimit {
      // A few datagram delays. That is short compared with a write, so the pause before the next one stays as drawn.
      cluster.run(for: .milliseconds(2))
      try cluster.check()
      isComplete = running.allSatisfy { cluster.stamp(of: $0) >= stamp }
    }
    observer.read(cluster)
    let holders = running.filter { cluster.stamp(of: $0) >= stamp }
    return Forecast.Spread(
      arrivals: holders.map { cluster.hosts[$0].stampSince - start }.sorted(), isComplete: isComplete)
  }

  /// The seconds that all processes together ran since the second phase began.
  private func nodeSeconds(from start: Instant) -> Double {
    let dead = forecast.losses.reduce(0.0) { sum, loss in
      sum + max(0, (cluster.time - (observer.start + loss.time)).inSeconds)
    }
    return Double(scenario.nodes) * (cluster.time - start).inSeconds - dead
  }
}

extension Scenario {
  /// Runs the whole scenario.
  ///
  /// - Parameter progress: gets the share that is done, now and then.
  /// - Throws: the rule of the protocol that was broken; figures of such a run would mean nothing.
  package func predict(progress: (Double) -> Void = { _ in }) throws(Violation) -> Forecast {
    var run = ForecastRun(self)
    try run.comeUp(progress)
    try run.live(progress)
    try run.write(progress)
    return run.finished()
  }

  /// The shares of the whole at which the second and third phases begin, by the virtual time that each takes on a quiet
  /// network.
  var phases: (life: Double, writes: Double) {
    let up = ForecastRun.warmUp.inSeconds
    let life = duration.inSeconds
    let all = up + life + Double(writes) * ForecastRun.writeSpacing.inSeconds
    return (up / all, (up + life) / all)
  }
}
