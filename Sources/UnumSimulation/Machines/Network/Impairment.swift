/// A fault of the paths from some hosts to others. The paths lose all datagrams (we call that a cut), a share of them,
/// or only the large ones.
package struct Impairment: Equatable, Sendable {
  package var from: HostSet
  package var to: HostSet
  package var loss: Double
  /// Datagrams up to this size are spared, as on paths that drop only fragments. Zero spares none.
  package var maximumSize = 0
  /// Whether HTTP still passes, as through a firewall that allows only TCP.
  package var sparesHTTP: Bool

  package init(from: [Int], to: [Int], loss: Double = 1, sparesHTTP: Bool = false) {
    self.from = HostSet(from)
    self.to = HostSet(to)
    self.loss = loss
    self.sparesHTTP = sparesHTTP
  }

  /// Paths that lose every datagram of more than `size` bytes.
  package init(from: [Int], to: [Int], above size: Int) {
    self.init(from: from, to: to, sparesHTTP: true)
    maximumSize = size
  }

  func affectsDatagram(ofSize size: Int) -> Bool { size > maximumSize }

  /// The cuts that separate these groups from each other, in both directions. With few hosts some groups may be empty.
  package static func partition(_ groups: [[Int]], sparesHTTP: Bool = false) -> [Impairment] {
    let groups = groups.filter { !$0.isEmpty }
    var cuts: [Impairment] = []
    for source in groups.indices {
      for destination in groups.indices where destination != source {
        cuts.append(Impairment(from: groups[source], to: groups[destination], sparesHTTP: sparesHTTP))
      }
    }
    return cuts
  }
}
