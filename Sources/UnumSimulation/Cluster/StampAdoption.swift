internal import UnumCore

/// When a host's process adopted a stamp. `WriteStreamResult` measures convergence with these.
struct StampAdoption {
  var time: Instant
  var host: Int
  var stamp: Stamp
}
