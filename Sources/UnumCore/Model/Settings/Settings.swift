// A node's options and the protocol's main timings and limits, each with its reason. Only the simulation and the tests
// need to change the timings. A constant that nobody changes stands beside the code that uses it, or here if several
// parts or the simulation's rules need it.
//
// The figures are for LAN round trips, from the simulation (`Tests/Benchmarks/results/detection.csv`, and
// `UNUM_FIGURES=1 swift test -c release --filter FiguresTests`). A probe's times are multiplied by the local health and
// by a factor from the measured round trips, so that a slow network widens them without configuration.
//
// With all defaults, every node lists a crashed member as dead after 1.19 to 1.24 s (median) or 1.8 to 2.0 s (p99), at
// 5, 20 and 50 nodes, without loss and at 20 %. An idle node sends 683 bytes a second in 5 packets (headers included,
// HTTP left out), 1.4 KB at 20 % loss.

/// A node's identity. It changes only if the node moves to another address (`Event.moved`).
package struct Identity: Equatable, Sendable {
  /// The UDP address that peers reach; it identifies the node.
  package var address: Address
  /// A label for people, at most `Wire.maximumNameLength` bytes of UTF-8; longer ones are cut.
  package var name: String
  /// The TCP port of the HTTP interface at the same IP address; 0 when other nodes cannot reach it there.
  package var httpPort: UInt16
  /// The release of Unum that the node runs, for display.
  package var version: SoftwareVersion

  package init(address: Address, name: String, httpPort: UInt16, version: SoftwareVersion = .unknown) {
    self.address = address
    self.name = name
    self.httpPort = httpPort
    self.version = version
  }
}

/// The protocol's settings.
package struct Settings: Equatable, Sendable {
  /// The cluster's name. Nodes with different cluster names ignore each other.
  package var cluster = Settings.defaultCluster
  /// The name of a cluster that nobody has named. It tells no clusters apart (see `IdentityKeeper`).
  package static let defaultCluster = "unum"

  /// How many nodes the cluster should have (`--size`). It defines a majority, and no node can infer it.
  package var size: Int?

  /// The voters (`--voters`); nil if every node writes on its own.
  package var voters: VoterSet?
  /// How long an operation waits for the voters by default. It leaves time for several takeovers by another voter, even
  /// across the world.
  package var consensusTimeout: Duration = .seconds(2)
  /// The longest timeout that a client may ask for. It leaves time for several takeovers on disks that take seconds for
  /// each sync.
  package static let maximumConsensusTimeout: Duration = .seconds(120)
  /// The timeout for the disk: longer than storage networks need to fail over, and longer than clients wait. With a
  /// shorter timeout, a brief outage of shared storage would make all nodes unready at once.
  package var diskTimeout: Duration = .seconds(30)
  /// How long a sync may take before the disk stops counting towards a quorum. A lower limit would refuse clients that
  /// are willing to wait for slow disks. With a higher limit, the other voters would take over ten seconds to learn of
  /// a stuck disk.
  package var maximumSyncTime: Duration = .seconds(8)
  /// How long a voter counts as available after its last response. This spans several polls, so that a lost datagram or
  /// a busy machine fails no client's request. With a longer window, an operator would wait longer than ten seconds to
  /// see an outage at a node that does not vote.
  package var quorumWindow: Duration = .seconds(4)

  /// The seeds as configured, in order. Their addresses arrive as `Event.resolved`.
  package var seeds: [String] = []

  /// Which addresses our socket can send to.
  package var reach = Reach.both

  /// The address families that a socket reaches: that of the address that it is bound to, or both if that is `::`.
  package enum Reach: Sendable { case ipv4, ipv6, both }

  // MARK: Size

  /// The maximum size of a small cluster, counting active members. In a small cluster all members act at once, because
  /// that is quickest: a writer sends its value straight to every member ("direct mail", Demers et al. 1987), and every
  /// member pings a suspect. At this size, a suspect gets 630 pings a second. In a larger cluster members take turns,
  /// so that nobody's load grows with the cluster.
  ///
  /// At 200 writes a second, spread over 50 nodes, direct mail takes a quarter of the datagrams that fan-out takes, and
  /// a write is on all nodes after 1.0 ms instead of 2.6.
  package var smallCluster = 64
  /// How many members of a large cluster ping a suspect, on average, besides its accuser (see `Suspicion`). It takes
  /// three witnesses to end a suspicion early. With an average of eight, only one suspect in seventy has fewer than
  /// three.
  package var witnesses = 8
  /// The average gap between pings when all members of a large cluster must ping the same member (see
  /// `Context.spreadWindow`). That member gets 500 pings a second. Among a thousand members, the last one declares a
  /// death two seconds after the first one.
  package var turnSpacing: Duration = .milliseconds(2)

  // MARK: Probing (SWIM, section 3.1)

  /// The time between two probes. With 20 nodes, halving it detects a crash 0.3 s earlier in the median (0.79 s) and
  /// 0.7 s earlier at p99 (1.09 s). That costs twice the idle traffic, and 2.5 times the false suspicions at 20 % loss.
  /// Doubling it adds 0.7 s to the median and 1.3 s to p99.
  package var period: Duration = .milliseconds(400)
  /// Whether every second probe takes a member in address order, by the wall clock, instead of the next of SWIM's
  /// shuffled list (section 4.3). A crashed member is then first probed after 0.7 periods instead of 1.0 on average,
  /// and 2.3 instead of 4.4 at p99 (20 nodes). The p99 until all list it as dead falls from 2.3 s to 1.8 s, at no cost.
  package var probesInOrder = true
  /// When the target is pinged, counted from the probe's start. An ack cancels the remaining pings. At 20 % loss each
  /// way, 36 % of pings get no ack, so a running member misses all four in 1.7 % of probes. Helpers save most of those
  /// probes.
  ///
  /// A spacing of 40 or 100 ms detects crashes just as fast, but causes 20 or 27 % more false suspicions at that loss.
  package var directPingOffsets: [Duration] = [.zero, .milliseconds(70), .milliseconds(140), .milliseconds(210)]
  /// When helpers are asked, counted from the probe's start. Asking earlier would bother them about members that are
  /// only a little late.
  package var indirectPingOffsets: [Duration] = [.milliseconds(100), .milliseconds(200)]
  /// How many helpers are asked at each try. Three rarely all fail; more cost packets when machines are slow.
  package var helpers = 3
  /// When a probe without an ack has failed. This leaves the last ping 140 ms, and must be below the period.
  package var probeTimeout: Duration = .milliseconds(350)
  /// The worst local health score (Lifeguard's S). At a score of 8, a probe takes nine times as long.
  package var maximumLocalHealth = 8

  // MARK: Suspicion (SWIM, section 4.2; Lifeguard, section IV.B)

  /// How long a fully confirmed suspect has to refute. A member survives any pause shorter than `probeTimeout` plus
  /// this time, 0.85 s in all.
  ///
  /// A value below 0.4 s would gain nothing, because the four pings that a death requires take that long. A value of
  /// 0.7 s would detect a crash 0.2 s later in the median, and 0.4 s later at p99.
  package var suspicionMinimum: Duration = .milliseconds(500)
  /// How long a suspect with a single accuser has to refute. Doubling or halving it changes nothing with 20 nodes,
  /// because other members confirm with their own pings before it ends.
  package var suspicionMaximum: Duration = .milliseconds(1400)
  /// How many further accusers shrink the suspicion time to its minimum (Lifeguard's K; it uses 3, memberlist 2).
  package var confirmations = 2
  /// How often a member that heard of a suspicion pings the suspect itself.
  package var suspectPingInterval: Duration = .milliseconds(100)
  /// How many members of a small cluster ping a suspect at once, on average; the others start one interval later. Six
  /// are enough to tell the accused within a round trip, and its refutation usually arrives before the other members
  /// ping.
  package var suspectPingers = 6
  /// How many of our own pings must be missed before we declare a death. At 20 % loss each way a running member misses
  /// four with probability 1.7 %. Even then it survives if its refutation reaches us. No running member was declared
  /// dead in 720 simulated node-hours.
  package var pingsBeforeDeath = 4
  /// The most missed pings that we require of a member whose port refuses connections. Sixteen rule out chance at up to
  /// 28 % loss each way; twelve do so at 20 % (see `Probe.pingsNeeded`).
  static let maximumPingsNeeded = 16

  // MARK: Evidence (see `ConnectionMonitor`)

  /// How many members this node keeps a connection to; 0 for none. So each member has this many monitors. Detection
  /// falls back to probes only if all of a member's monitors crash with it, or have just lost their connections.
  package var monitoredMembers = 3
  /// The time between two pings to a member whose port refuses. Four missed pings prove a death, or more if datagrams
  /// get lost. So a running member whose port refuses connections survives a pause of four such intervals.
  package static let evidenceInterval: Duration = .milliseconds(10)

  // MARK: Dissemination (SWIM, section 4.1)

  /// Each rumour is piggybacked on `rumourFactor` * log2(n + 1) packets. A factor of two reaches every member, with
  /// room to spare.
  package var rumourFactor = 2
  /// The maximum number of members that one push goes to. At 200 writes a second on 50 nodes, 99 % of writes are on all
  /// nodes within 3.4 ms, and at 20 % loss 0.7 % are lost. A fan-out of three gives 4.3 ms and 4 %, for a quarter fewer
  /// packets; two gives 6.7 ms and 27 % (`Tests/Benchmarks/results/streams.csv`). With a larger fan-out, most packets
  /// go to members that know already.
  package var fanout = 4
  /// How many receivers of a push are neighbours in address order, alternately after and before us.
  ///
  /// With only random receivers, the first round of pushes would miss a node for one write in fifty. Reaching 20 nodes
  /// would take 13 ms instead of 2.7 at p99, and at 200 writes a second 1 % would be lost. One neighbour is 0.2 ms
  /// slower than two. If all four receivers were neighbours, a write would travel around the ring hop by hop, and a few
  /// dead nodes side by side would stop it.
  package var ringNeighbours = 2
  /// When the pushes of one change go out; a newer stamp restarts the schedule. The repeats make up for loss: without
  /// them, a node that missed a write would wait for the next probe, a few hundred milliseconds later.
  package var pushes: [Duration] = [.zero, .milliseconds(10), .milliseconds(30)]
  /// Pushes a second in the long run: enough for the first rounds of 200 writes a second, spread over the cluster. The
  /// rate limits a storm of writes to 130 KB/s per node.
  ///
  /// A rate of 100 would cover only eight writes a second. At 50 writes a second, a cluster of 5 would then lose 19 %
  /// of them, and a cluster of 20 would lose 32 %.
  package var pushRate = 800
  /// Pushes that may go out at once after a quiet time: twenty changes with all their rounds, or four writes by direct
  /// mail in a cluster of `smallCluster` members. It also covers the largest mail, with three copies for each member.
  package var pushBurst = 260
  /// Pushes of news about members: this many a second, and a burst of `newsBurst` after a quiet time, which is enough
  /// for one death with all its rounds. If more members change, each datagram carries more of them (see `RumourPush`).
  /// At a rate of 50, these datagrams alone would keep two cores busy in a cluster of 500 nodes.
  package var newsRate = 20
  package static let newsBurst = 48
  /// Single datagrams to members that sent an older stamp or an older claim: this many a second, and a burst of
  /// `replyBurst` after a quiet time. An eighth of `pushRate` is enough: a reply helps only one member, and during a
  /// stream of writes the next push reaches that member just as soon.
  package static let replyRate = 100
  package static let replyBurst = 60
  /// How often to notify over HTTP. Notifies are a fallback for UDP (see `NotifyTicker`).
  package var notifyInterval: Duration = .seconds(2)
  /// How many members each notify goes to.
  package var notifyFanout = 2

  // MARK: Anti-entropy

  /// How long digests must differ before we act on it. Shorter differences are rumours still on their way.
  package var mismatchGrace: Duration = .seconds(2)
  /// The longest wait between pulls. Each useless pull doubles the wait, in case two lists cannot converge.
  package var pullBackoff: Duration = .seconds(60)

  // MARK: Joining, rejoining, forgetting

  /// The time between two rounds of contacts from the address book.
  package var contactInterval: Duration = .seconds(1)
  /// How many seeds and lost members the address book holds.
  package var addressBookSize = 64
  /// After how long a lost member is contacted only a tenth as often.
  package var longGoneAfter: Duration = .seconds(3600)
  /// How long dead and left members stay listed. This must outlast any rumour, and any stall of another member.
  /// Otherwise an old record could briefly bring a forgotten member back as alive. Forgetting a member does not
  /// remove it from the address book.
  package var tombstoneLifetime: Duration = .seconds(3600)
  /// The maximum number of members that are listed, dead ones included. 10,000 take 2 MB: 152 bytes each, 24 for their
  /// place in the probe order, and spare room for an eighth more.
  package var maximumMembers = 10_000
  /// The base rate per second of `SourceRateLimiter`. It limits datagrams from known addresses, from unknown ones and
  /// from incompatible nodes. The limits for proven addresses and for hints are also derived from it.
  package var unverifiedPeerRate = 100
  /// How many rate-limited newcomers are challenged each second to prove their address. A challenge has 190 bytes,
  /// and a join 500. A flood of forged joins at this rate (2 MB/s) keeps no real node out; at ten times the rate, a
  /// real node needs ten tries. A higher rate would send over 750 KB/s to forged addresses, and cost over 4 % of a
  /// core.
  package var challengeRate = 4000
  /// How many newcomers that responded to a challenge are admitted each second, and how many pings of unverified peers
  /// are acknowledged. The rate can be high: these newcomers have proven their addresses, an ack is no larger than its
  /// ping, and each takes only microseconds. At a rate of 100, a thousand nodes that start with one seed would take ten
  /// seconds longer to learn of each other.
  package static let newcomerRate = 1000
  /// How late a call of `Node.handle` must be to count as a stall of this process. Schedulers of busy machines stay
  /// below 100 ms.
  package var stallThreshold: Duration = .milliseconds(200)

  // MARK: Readiness and leaving

  /// How long a node waits for the cluster's stamp after its seed look-ups. This allows eight attempts to join. A
  /// longer wait would delay the start of a new cluster.
  package var joinTimeout: Duration = .seconds(3)
  /// How long a node waits for look-ups that hang: the C library gives up on three name servers after this time.
  package var lookUpTimeout: Duration = .seconds(30)
  /// How long a node without seeds waits for the cluster's stamp. Members that have lost this node contact it every
  /// second, so a restarted node learns the value before it serves. A longer wait would delay the start of a node that
  /// really is alone.
  package var firstStampTimeout: Duration = .milliseconds(1500)
  /// Whether no earlier run of the cluster can exist, as in `unum local`. A majority then ends the wait at once.
  package var isNewCluster = false
  /// Whether to become ready once the timeouts above have passed, whoever is missing (`--alone`). This risks losing the
  /// value.
  package var startsAlone = false
  /// Whether this node has a disk. Then its own writes are visible and confirmed only once they are on the disk.
  package var hasDisk = false
  /// How many clients may wait for copies of their writes: as many as HTTP allows. Each datagram from a member is
  /// checked against all of them, so more would slow the node down.
  package var maximumCopyWaits = 8192
  /// How many writes may wait at once; we ask further clients to try again.
  package var maximumWaitingWrites = 1024
  /// How long we announce that we leave, if too few confirm it.
  package var leaveTimeout: Duration = .seconds(1)

  // MARK: Reports

  /// How often members and state are reported; zero means never.
  package var reportInterval: Duration = .seconds(5)
  /// The minimum time between reports that are caused by changes.
  package var reportSpacing: Duration = .seconds(1)

  /// The earliest time that a correct clock can show, in microseconds since 1970.
  package var released = Stamp.earliestTime

  package init() {}
}

extension Settings {
  /// Whether a stamp comes from a write, and is not the cluster's initial one.
  func isWritten(_ stamp: Stamp) -> Bool {
    let initialGeneration = voters?.initial.generation ?? 0
    return stamp.generation > initialGeneration
  }

  /// The text whose hash tells clusters apart, on the wire and on the disk. Names contain no line breaks, so the joined
  /// text is unambiguous.
  package var clusterIdentity: String {
    guard let voters else { return cluster }
    return ([cluster, voters.initial.text] + voters.names).joined(separator: "\n")
  }
}
