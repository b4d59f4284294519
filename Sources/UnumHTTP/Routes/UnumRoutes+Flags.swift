// OpenFeature's remote evaluation protocol (OFREP 0.3), so that stock SDKs read the value in any language.
//
// After any error an SDK returns the application's default. So a node that does not know the value answers with an
// error, and never with its initial value.

import HTTPTypes
import NIOCore
import Unum
import UnumText

extension UnumRoutes {
  private struct Evaluations: Encodable {
    struct Stream: Encodable {
      let type = "sse"
      let endpoint: [String: String]
    }
    let flags: [FlagEvaluation]
    let metadata: FeatureFlagMetadata
    let eventStreams: [Stream]?
  }

  /// Evaluates the flag that the path names, or else all of them.
  func flags(_ request: RouteRequest) -> RouteResponse {
    let key = request.arguments.isEmpty ? nil : request.arguments.joined(separator: "/")
    func failure(_ status: HTTPResponse.Status, _ code: String, _ details: String) -> RouteResponse {
      // A long key may be a token that somebody put in the wrong place.
      let shown = key.map { $0.utf8.count < AccessToken.shortest ? $0 : "…" }
      return response(FlagEvaluation(shown, error: code, details), status)
    }
    let flag = key.flatMap(FeatureFlag.named)
    guard key == nil || flag != nil else {
      return failure(.notFound, "FLAG_NOT_FOUND", "The flags are value, text, on, rollout, and bit-0 to bit-63.")
    }
    guard node.knowsValue else {
      return failure(
        .serviceUnavailable, "GENERAL",
        node.configuration.message(
          "This node is not ready: \(node.detailedReadiness.inWords).", about: node.detailedReadiness.settings)
      )
    }
    let stamp = node.heldStamp
    let metadata = FeatureFlagMetadata(state: node.servingState, generation: stamp.generation)
    let evaluation = (flag ?? .rollout).evaluate(stamp.value, for: request.body).with(metadata)
    guard let flag else { return allFlags(request, of: stamp, metadata, rollout: evaluation) }
    return prepared.response(.flag(flag, outcome: evaluation.outcome), at: stamp, in: metadata.state) {
      response(evaluation, evaluation.value == nil ? .badRequest : .ok)
    }
  }

  private func allFlags(
    _ request: RouteRequest, of stamp: Stamp, _ metadata: FeatureFlagMetadata, rollout: FlagEvaluation
  )
    -> RouteResponse
  {
    // A web client keeps its ETag when another user signs in, so the tag must cover all that depends on the context.
    let tag = "\"\(stamp.text)-\(metadata.state.rawValue)-\(rollout.outcome)\""
    var answer = RouteResponse(status: .notModified)
    if request.fields["if-none-match"]?.contains(tag) != true {
      let stream = streamPath(for: request)
      answer = prepared.response(.allFlags(outcome: rollout.outcome, stream: stream), at: stamp, in: metadata.state) {
        let flags = FeatureFlag.all.map { $0 == .rollout ? rollout : $0.evaluate(stamp.value, for: nil).with(metadata) }
        let streams = stream.map { [Evaluations.Stream(endpoint: ["requestUri": $0])] }
        return response(Evaluations(flags: flags, metadata: metadata, eventStreams: streams), .ok)
      }
    }
    answer.fields.add("ETag", tag)
    return answer
  }

  /// The path at which a browser learns of changes; nil if that needs a token, which an EventSource cannot send.
  private func streamPath(for request: RouteRequest) -> String? {
    allows(Route.watch.specification.rights) ? request.prefix + "/watch?flags" : nil
  }

  private func response(_ answer: some Encodable, _ status: HTTPResponse.Status) -> RouteResponse {
    RouteResponse(JSON.text(answer, keepsNames: true) + "\n", status: status, type: "application/json")
  }
}
