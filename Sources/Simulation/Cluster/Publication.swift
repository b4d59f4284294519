// When a stamp reached a host, for figures of writes in a stream.

internal import Gossip

/// A process adopted a stamp.
struct Publication {
  var time: Instant
  var host: Int
  var stamp: Stamp
}
