// The answer to a write that waited for copies.

import UnumCore

/// Writes receipts.
enum ReceiptText {
  /// The answer: the value, as for any write, or an error that says why we cannot confirm it. In JSON it is the receipt
  /// either way.
  static func answer(_ receipt: Receipt, form: Form) -> HTTPAnswer {
    var answer = HTTPAnswer.written(receipt.stamp, form: form)
    guard let (status, reason, sentence) = problem(with: receipt) else {
      if form == .json { answer.body = JSON.object(members(receipt)) + "\n" }
      return answer
    }
    answer.status = status
    switch form {
    case .text: answer.body = sentence + "\n"
    case .json:
      answer.type = HTTPAnswer.problemType
      answer.body = HTTPAnswer.problem(status, sentence, reason: reason, members(receipt))
    }
    return answer
  }

  /// The answer when too many clients are already waiting, so that we cannot track this write's copies.
  static func unknown(_ stamp: Stamp, form: Form) -> HTTPAnswer {
    var error = HTTPError(
      .timeout,
      "The value is written here, as generation \(stamp.generation), but too many clients wait for copies to say more.",
      route: .set, form: form)
    error.reason = "unknown"
    var answer = HTTPAnswer(error)
    answer.tag = stamp
    return answer
  }

  /// The answer to `wait=majority` if nobody has said of how many.
  static func withoutSize(form: Form) -> HTTPAnswer {
    var error = HTTPError(
      .badRequest,
      "Nothing was written: wait=majority needs the cluster's size. Start the nodes with --size (CLUSTER_SIZE), or say "
        + "how many copies you want, as in wait=2 or wait=all.", route: .set, form: form)
    error.reason = "no_size"
    return HTTPAnswer(error)
  }

  /// What is wrong, for programs and for people; nil if enough members hold the write.
  private static func problem(with receipt: Receipt) -> (HTTPStatus, reason: String, sentence: String)? {
    let written = "\(receipt.stamp.value) was written here, as generation \(receipt.stamp.generation)"
    return switch receipt.outcome {
    case .copied: nil
    case .overwritten:
      (
        .conflict, "overwritten",
        "The value \(written), but a concurrent write has replaced it. Read the value, and write again if you still want "
          + "yours."
      )
    case .unknown:
      (
        .timeout, "unknown",
        "The value \(written), but this node cannot tell whether the present value was written on top of it. Read the "
          + "value."
      )
    case .tooFewCopies:
      (
        .timeout, "too_few_copies",
        "The value is written here, as generation \(receipt.stamp.generation), but after \(receipt.waited.inWords) only "
          + "\(receipt.copies) of the \(receipt.needed) members that you want are known to hold it"
          + "\(receipt.behind.isEmpty ? ", and no other is active" : ""). Nothing is undone: the others get it as soon "
          + "as they can."
      )
    }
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
