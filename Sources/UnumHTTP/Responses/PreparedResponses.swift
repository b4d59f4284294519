import NIOConcurrencyHelpers
import Unum
import UnumCore
import UnumText

/// A cache of the responses that depend only on the stamp and the node's state. Each is made for the first client that
/// asks, and not when the stamp arrives: of a thousand writes a second, most are never read on this node.
final class PreparedResponses: Sendable {
  enum Kind: Equatable {
    case value(isJSON: Bool)
    /// One flag, with its variant or its error.
    case flag(FeatureFlag, outcome: String)
    /// All flags. The response varies with the rollout's outcome, and with the path of the event stream that it
    /// advertises.
    case allFlags(outcome: String, stream: String?)
  }

  private struct Entry {
    let kind: Kind
    let response: RouteResponse
  }

  private struct Prepared {
    var stamp = Stamp.initial
    var state = Readiness.starting
    /// The cached responses. Clients ask for few kinds, so a search is quicker than hashing.
    var responses: [Entry] = []
  }

  /// The size of the cache. There are normally some 80 kinds of response. But if an application mounts the routes under
  /// a wildcard, each prefix has its own event stream path, and so adds kinds.
  private static let maximumResponses = 128

  private let prepared = NIOLockedValueBox(Prepared())
  private let common = NIOLockedValueBox((second: UInt64.zero, state: Readiness.starting, fields: ResponseFields()))
  private let encodedCluster: String

  init(cluster: String) { encodedCluster = cluster.queryEncoded }

  func response(_ kind: Kind, at stamp: Stamp, in state: Readiness, otherwise make: () -> RouteResponse)
    -> RouteResponse
  {
    let cached = prepared.withLockedValue { prepared -> RouteResponse? in
      guard prepared.stamp == stamp, prepared.state == state else { return nil }
      return prepared.responses.first { $0.kind == kind }?.response
    }
    if let cached { return cached }
    let response = make()
    prepared.withLockedValue { prepared in
      if prepared.stamp != stamp || prepared.state != state { prepared = Prepared(stamp: stamp, state: state) }
      if prepared.responses.count < Self.maximumResponses {
        prepared.responses.append(Entry(kind: kind, response: response))
      }
    }
    return response
  }

  /// The headers of every response but a notify's bare status. `Unum-State` lets a client recognise a ready node, and
  /// `Unum-Cluster` lets it keep to one cluster even if it is denied. RFC 9110 (section 6.6.1) requires the date.
  /// `nosniff` keeps browsers from running a response as a script, and `same-origin` from giving it to another site.
  ///
  /// `no-store` is needed because one ETag stands for several bodies: text or JSON, with any time left on a timer.
  /// After a `304`, an HTTP cache could reuse the wrong body.
  func commonFields(in state: Readiness) -> ResponseFields {
    let now = Now.timeOfDay
    let second = now / 1_000_000
    return common.withLockedValue { common in
      if common.second == second, common.state == state { return common.fields }
      common.second = second
      common.state = state
      common.fields = [
        "Unum-State": state.rawValue, "Unum-Cluster": encodedCluster, "Date": Timestamp.http(microseconds: now),
        "X-Content-Type-Options": "nosniff", "Cross-Origin-Resource-Policy": "same-origin", "Cache-Control": "no-store",
      ]
      return common.fields
    }
  }
}
