// A Boolean as people write it. All HTTP parameters and all options share this parser.

extension Bool {
  /// Parses the words that systemd and git accept as Booleans, in upper or lower case; nil for anything else.
  package init?(switchText text: String) {
    switch text.lowercased() {
    case "true", "yes", "on", "1": self = true
    case "false", "no", "off", "0": self = false
    default: return nil
    }
  }
}
