/// A text in which each `{{name}}` is a placeholder. One page does not justify a template library.
struct Template {
  /// Each literal text, with the name of the placeholder after it. The last piece has an empty name.
  private var pieces: [(text: String, placeholder: String)] = []

  init(_ text: String) {
    for piece in text.split(separator: "}}", omittingEmptySubsequences: false) {
      let parts = piece.split(separator: "{{", maxSplits: 1, omittingEmptySubsequences: false)
      let literal = parts[0]
      let placeholder = parts.dropFirst().first ?? ""
      pieces.append((String(literal), String(placeholder)))
    }
  }

  func filled(_ values: [String: String]) -> String {
    pieces.map { text, placeholder in text + values[placeholder, default: ""] }.joined()
  }
}
