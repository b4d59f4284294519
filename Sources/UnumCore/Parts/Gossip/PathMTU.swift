// Path MTU black-hole detection: how large our datagrams may be.
//
// Some paths silently lose large datagrams: tunnels, and firewalls that drop fragments. Critical datagrams, such as
// probes, are always small: if piggybacked rumours made a probe too large, its target would be wrongly suspected.
//
// Pulls and gossip are large by default. Small datagrams would triple the pages of a long member list, and a hundred
// returning members would take 2 s to heal instead of 0.3 s. A pull that times out is repeated at the small size. If
// that works, all datagrams are small for a minute.
//
// The whole node uses one size. The hop that loses large datagrams is usually close to the node; if it is not, the
// other paths carry small datagrams for a minute, which costs packets and loses nothing. There are no sizes in between:
// each would take another try, and paths that lose datagrams of 1,232 bytes are rare.

struct PathMTU: Sendable {
  /// Until this time all datagrams are small.
  private var smallUntil: Instant

  /// How long datagrams stay small after a large page was lost and a small one arrived. If the path really drops large
  /// datagrams, we lose one pull each time this period ends. If the page was lost by chance, long lists needlessly take
  /// three times the packets until then.
  private static let smallPathLifetime: Duration = .seconds(60)

  init(at now: Instant) { smallUntil = now }

  /// The size limit of a datagram that is not critical.
  func limit(at now: Instant) -> Int { now < smallUntil ? Wire.safePlainSize : Wire.maximumPlainSize }

  /// The size of a pull. Tries count from 1, and every retry is small.
  func sizeOfPull(ofTry number: Int, at now: Instant) -> Int {
    if number > 1 { return Wire.safePlainSize }
    return limit(at: now)
  }

  /// Records a page that arrived after this many tries. If it took a retry, which is small, we assume that the first
  /// try was too large.
  mutating func pageReceived(afterTries tries: Int, at now: Instant) {
    if tries > 1 { smallUntil = now + PathMTU.smallPathLifetime }
  }

  /// How many bucket digests a pull of this size carries. A small pull has 32, to leave room for the longest header.
  static func buckets(in size: Int) -> Int {
    if size < Wire.maximumPlainSize { return Wire.bucketCount / 4 }
    return Wire.bucketCount
  }
}
