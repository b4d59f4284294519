// The member list as people see it in `/members`.

/// One member, as a node sees it.
public struct Member: Equatable, Sendable {
  /// What a member does in a cluster with voters.
  @nonexhaustive public enum Role: String, Codable, Sendable {
    /// The voter that orders the writes. Other systems call it the leader.
    case proposer
    /// A voter that is not the proposer at the moment.
    case voter
    /// A member that forwards writes to a voter, and learns the value by gossip.
    case follower
  }

  /// The member's name, a label for people; two members may have the same.
  public var name: String
  /// The member's UDP address, which identifies it.
  public var address: Address
  /// The member's HTTP port; nil if the member does not serve HTTP to other machines.
  public var httpPort: UInt16?
  /// The member's status, according to this node's failure detector.
  public var status: MemberStatus
  /// The release of Unum that the member runs, such as `0.1.0`; nil if nobody has told this node.
  public var version: String?
  /// The cluster size that the member states; nil if it states none, or if nobody has told this node.
  public var clusterSize: Int?
  /// A number that rises when the member restarts or refutes a suspicion (SWIM, section 4.2).
  public var incarnation: UInt64
  /// The greatest stamp that the member sent this node in this incarnation; nil if it sent none. `/members` leaves out
  /// the stamp's timer.
  public var stamp: Stamp?
  /// The time since this node last heard from the member; nil if it never did, and zero for the node itself.
  public var lastHeard: Duration?
  /// The smoothed round-trip time; nil if it was never measured.
  public var roundTrip: Duration?
  /// Whether the member holds this node's stamp; nil for the node itself and for members that are not active.
  public var convergence: Convergence?
  /// Whether the member is this node.
  public var isSelf: Bool
  /// The key that encrypted the member's last encrypted datagram; nil if the member has sent none.
  public var encryptionKey: KeyID?
  /// The member's role in consensus; nil if the cluster has no voters, and in the events of `/watch`.
  public var role: Role?
  /// The names of the member's alarms. Only `/status` asks for them; elsewhere the list is empty.
  public var alarms: [String] = []

  /// Makes a member, for tests. Each parameter sets the property of the same name.
  public init(
    name: String, address: Address, httpPort: UInt16? = nil, status: MemberStatus = .alive, incarnation: UInt64 = 1,
    stamp: Stamp? = nil, lastHeard: Duration? = nil, roundTrip: Duration? = nil, convergence: Convergence? = nil,
    isSelf: Bool = false, encryptionKey: KeyID? = nil, role: Role? = nil, version: String? = nil
  ) {
    self.name = name
    self.address = address
    self.httpPort = httpPort
    self.status = status
    self.incarnation = incarnation
    self.stamp = stamp
    self.lastHeard = lastHeard
    self.roundTrip = roundTrip
    self.convergence = convergence
    self.isSelf = isSelf
    self.encryptionKey = encryptionKey
    self.role = role
    self.version = version
  }

  /// Whether the member is alive or suspect, and so may hold the value.
  public var isActive: Bool { status == .alive || status == .suspect }
}

/// A member's status as shown to users.
@nonexhaustive public enum MemberStatus: String, Codable, Sendable, CaseIterable {
  /// The member acknowledges pings.
  case alive = "alive"
  /// The member has missed a probe, and has a moment to refute the suspicion (SWIM, section 4.2).
  case suspect = "suspect"
  /// The member has not refuted a suspicion in time.
  case dead = "dead"
  /// The member has left gracefully.
  case left = "left"
  /// The member is dead, and has not responded since a later member with the same name was listed.
  case replaced = "replaced"
}

/// A change in the list of members.
@nonexhaustive public enum MemberEvent: Equatable, Sendable {
  /// A member is new, has changed its status, or has restarted.
  case changed(Member)
  /// A dead or departed member is no longer listed.
  case forgotten(Address)
}

extension Member: Codable {
  private enum CodingKeys: String, CodingKey {
    case name, address, status, version, incarnation, generation, value, text, convergence, key, role, alarms
    case httpPort = "http_port"
    case clusterSize = "size"
    case lastHeard = "last_heard_ms"
    case roundTrip = "rtt_ms"
    case isSelf = "self"
  }

  /// Decodes a member from the JSON of `/members`.
  public init(from decoder: any Swift.Decoder) throws {
    let fields = try decoder.container(keyedBy: CodingKeys.self)
    guard let address = Address(text: try fields.decode(String.self, forKey: .address)) else {
      throw DecodingError.dataCorruptedError(forKey: .address, in: fields, debugDescription: "not ip:port")
    }
    self.address = address
    name = try fields.decode(String.self, forKey: .name)
    httpPort = try fields.decodeIfPresent(UInt16.self, forKey: .httpPort)
    status = try fields.decode(MemberStatus.self, forKey: .status)
    version = try fields.decodeIfPresent(String.self, forKey: .version)
    clusterSize = try fields.decodeIfPresent(Int.self, forKey: .clusterSize)
    incarnation = try fields.decode(UInt64.self, forKey: .incarnation)
    stamp = try? Stamp(from: decoder)
    lastHeard = try fields.decodeIfPresent(Double.self, forKey: .lastHeard).map(Duration.init(jsonMilliseconds:))
    roundTrip = try fields.decodeIfPresent(Double.self, forKey: .roundTrip).map(Duration.init(jsonMilliseconds:))
    convergence = try fields.decodeIfPresent(String.self, forKey: .convergence).flatMap(Convergence.init(rawValue:))
    isSelf = try fields.decode(Bool.self, forKey: .isSelf)
    if let hexDigits = try fields.decodeIfPresent(String.self, forKey: .key) {
      encryptionKey = UInt64(hexDigits, radix: 16).map(KeyID.init)
    }
    role = try fields.decodeIfPresent(String.self, forKey: .role).flatMap(Role.init(rawValue:))
    alarms = try fields.decodeIfPresent([String].self, forKey: .alarms) ?? []
  }

  /// Encodes the member as `/members` does. A missing value is written as `null`, except that a missing `size`, `key`
  /// or `role` and an empty `alarms` are omitted.
  public func encode(to encoder: any Swift.Encoder) throws {
    var fields = encoder.container(keyedBy: CodingKeys.self)
    try fields.encode(name, forKey: .name)
    try fields.encode(address.description, forKey: .address)
    try fields.encode(httpPort, forKey: .httpPort)
    try fields.encode(status, forKey: .status)
    try fields.encode(version, forKey: .version)
    try fields.encodeIfPresent(clusterSize, forKey: .clusterSize)
    try fields.encode(incarnation, forKey: .incarnation)
    try fields.encode(stamp?.generation, forKey: .generation)
    try fields.encode(stamp?.value, forKey: .value)
    try fields.encode(stamp.map { String($0.value) }, forKey: .text)
    try fields.encode(lastHeard?.milliseconds, forKey: .lastHeard)
    try fields.encode(roundTrip?.milliseconds, forKey: .roundTrip)
    try fields.encode(convergence?.rawValue, forKey: .convergence)
    try fields.encode(isSelf, forKey: .isSelf)
    try fields.encodeIfPresent(encryptionKey?.description, forKey: .key)
    try fields.encodeIfPresent(role, forKey: .role)
    if !alarms.isEmpty { try fields.encode(alarms, forKey: .alarms) }
  }
}
