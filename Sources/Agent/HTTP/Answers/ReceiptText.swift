// The answer to a write that waited for copies.

import Gossip

/// Writes receipts.
enum ReceiptText {
  /// The answer: the value, as for any write, or an error if too few members hold it. In JSON it is the receipt either
  /// way.
  static func answer(_ receipt: Receipt, form: Form) -> HTTPAnswer {
    var answer = HTTPAnswer.written(receipt.stamp, form: form)
    let isReached = receipt.isReached
    if !isReached { answer.status = .timeout }
    switch form {
    case .text: if !isReached { answer.body = sentence(receipt) + "\n" }
    case .json where isReached: answer.body = JSON.object(members(receipt)) + "\n"
    case .json:
      answer.type = HTTPAnswer.problemType
      answer.body = HTTPAnswer.problem(answer.status, sentence(receipt), members(receipt))
    }
    return answer
  }

  /// The answer when too many clients are already waiting, so that we cannot track this write's copies.
  static func unknown(_ stamp: Stamp, form: Form) -> HTTPAnswer {
    var answer = HTTPAnswer(
      HTTPError(
        .timeout,
        "The value is written here, as generation \(stamp.generation), but too many clients wait for copies to say more.",
        route: .set, form: form))
    answer.tag = stamp
    return answer
  }

  private static func sentence(_ receipt: Receipt) -> String {
    "The value is written here, as generation \(receipt.stamp.generation), but after \(receipt.waited.inWords) only "
      + "\(receipt.copies) of the \(receipt.needed) members that you want are known to hold it. Nothing is undone: the others "
      + "get it as soon as they can."
  }

  private static func members(_ receipt: Receipt) -> [(String, String)] {
    [
      ("value", JSON.integer(receipt.stamp.value)), ("generation", JSON.integer(receipt.stamp.generation)),
      ("text", JSON.string(String(receipt.stamp.value))),
      ("copies", JSON.integer(receipt.copies)), ("wanted", JSON.integer(receipt.needed)),
      ("of", JSON.integer(receipt.members)),
      ("on_disk", JSON.integer(receipt.onDisk)), ("waited_ms", JSON.milliseconds(receipt.waited)),
      ("behind", JSON.array(receipt.behind.map(JSON.string))),
      ("superseded", receipt.isSuperseded.map { $0 ? "true" : "false" } ?? "null"),
    ]
  }
}
