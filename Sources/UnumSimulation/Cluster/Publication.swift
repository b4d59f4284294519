internal import UnumCore

/// When a host's process adopted a stamp. `WriteStream` measures convergence with these.
struct Publication {
  var time: Instant
  var host: Int
  var stamp: Stamp
}
