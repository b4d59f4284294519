// The libraries' messages name Swift properties in backticks. This replaces them with the program's options.

extension Setting {
  /// The option for each property that the libraries name.
  private static let options = [
    "advertise": "advertise", "allowedHosts": "allowed-host", "bind": "bind", "cluster": "cluster",
    "initialValue": "initial", "keys": "key-file", "mode": "encrypt", "name": "name", "opensNotify": "open-notify",
    "seeds": "join", "size": "size", "startsAlone": "alone", "tokens": "token-file", "voters": "voters",
  ]

  /// What is replaced by what, in this order. The first ones are properties that stand for an option with a value.
  private static let replacements: [(phrase: String, words: String)] =
    [
      ("`forgetsMembers`", "--join none"), ("`showsTraces`", "--trace-from any (TRACE_FROM)"),
      ("`traceMemory` 0", "--trace-memory 0 (TRACE_MEMORY)"),
    ] + options.flatMap { named($1).replacements(for: $0) }

  private func replacements(for property: String) -> [(phrase: String, words: String)] {
    [
      ("(setting `\(property)`)", "(\(variable))"), ("the setting `\(property)`", "\(flag) (\(variable))"),
      ("setting `\(property)`", "\(flag) (\(variable))"), ("`\(property)`", flag),
    ]
  }

  /// A library's text, with options and variables in the place of properties.
  static func namingOptions(in text: String) -> String {
    guard text.utf8.contains(UInt8(ascii: "`")) else { return text }
    return replacements.reduce(text) { $0.replacing($1.phrase, with: $1.words) }
  }
}
