// A switch as people write it. All HTTP parameters and all options share this parser.

extension Bool {
  /// Parses the words that systemd and git take for a switch, in upper or lower case; nil for anything else.
  package init?(switchText text: String) {
    let word = text.lowercased()
    self = ["true", "yes", "on", "1"].contains(word)
    guard self || ["false", "no", "off", "0"].contains(word) else { return nil }
  }
}
