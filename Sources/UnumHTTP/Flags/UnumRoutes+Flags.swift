// OpenFeature's remote evaluation protocol (OFREP 0.3), so that stock SDKs read the value in any language.
//
// After any error an SDK gives its application the default that the application named. So a node that does not know the
// value answers with an error, and never with its initial value.

import HTTPTypes
import Hummingbird
import NIOCore
import Unum

extension UnumRoutes {
  /// The answer about all flags.
  private struct Evaluations: Encodable {
    struct Stream: Encodable {
      let type = "sse"
      let endpoint: [String: String]
    }
    let flags: [Evaluation]
    let metadata: FlagMetadata
    let eventStreams: [Stream]?
  }

  /// Evaluates the flag that the path names, or else all of them.
  func flags(_ call: Call) async -> Reply {
    let key = call.arguments.isEmpty ? nil : call.arguments.joined(separator: "/")
    func failure(_ status: HTTPResponse.Status, _ code: String, _ details: String) -> Reply {
      // A long key may be a token that somebody put in the wrong place.
      let shown = key.map { $0.utf8.count < AccessToken.shortest ? $0 : "…" }
      return reply(Evaluation(shown, error: code, details), status)
    }
    let body = await body(of: call)
    let flag = key.flatMap(Flag.named)
    guard key == nil || flag != nil else {
      return failure(.notFound, "FLAG_NOT_FOUND", "The flags are value, text, on, rollout, and bit-0 to bit-63.")
    }
    guard node.knowsValue else {
      return failure(.serviceUnavailable, "GENERAL", "This node is not ready: \(node.readiness.inWords).")
    }
    let stamp = node.current
    let metadata = FlagMetadata(state: node.stateWord, generation: stamp.generation)
    guard let flag else { return allFlags(call, of: stamp, metadata, for: body) }
    let evaluation = flag.evaluate(stamp.value, for: body).with(metadata)
    return reply(evaluation, evaluation.value == nil ? .badRequest : .ok)
  }

  /// Empty if it cannot be read. People who try a flag with curl send none, which counts as no context.
  private func body(of call: Call) async -> String {
    guard let body = try? await call.request.body.collect(upTo: HTTPLimits.context) else { return "" }
    return body.readableBytes == 0 ? "{}" : String(buffer: body)
  }

  private func allFlags(_ call: Call, of stamp: Stamp, _ metadata: FlagMetadata, for body: String) -> Reply {
    // A page keeps its tag when another user signs in, so the tag must cover all that the context decides.
    let rollout = Flag.rollout.evaluate(stamp.value, for: body)
    let tag = "\"\(stamp.text)-\(metadata.state)-\(rollout.variant ?? rollout.errorCode ?? "")\""
    var answer = Reply().emptied(.notModified)
    if call.request.headers[.ifNoneMatch]?.contains(tag) != true {
      let flags = Flag.all.map {
        ($0.key == rollout.key ? rollout : $0.evaluate(stamp.value, for: body)).with(metadata)
      }
      answer = reply(Evaluations(flags: flags, metadata: metadata, eventStreams: streams(for: call)), .ok)
    }
    answer.fields.append((.eTag, tag))
    return answer
  }

  /// Where a browser learns of changes; nil if that needs a token, which an EventSource cannot send.
  private func streams(for call: Call) -> [Evaluations.Stream]? {
    guard rights([]).contains(Route.watch.needed) else { return nil }
    // An application may have mounted the routes under a prefix.
    let segments = call.request.uri.path.split(separator: "/").dropLast(Route.flags.path.count { $0 == "/" })
    return [Evaluations.Stream(endpoint: ["requestUri": segments.map { "/" + $0 }.joined() + "/watch?flags"])]
  }

  private func reply(_ answer: some Encodable, _ status: HTTPResponse.Status) -> Reply {
    var reply = Reply(JSON.text(answer, keepsNames: true) + "\n", type: "application/json")
    reply.status = status
    return reply
  }
}
