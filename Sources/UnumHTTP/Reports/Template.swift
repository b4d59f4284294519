/// A text in which each `{{name}}` is a placeholder. One page does not justify a template library.
struct Template {
  private var pieces: [(text: String, place: String)] = []

  init(_ text: String) {
    for piece in text.split(separator: "}}", omittingEmptySubsequences: false) {
      let parts = piece.split(separator: "{{", maxSplits: 1, omittingEmptySubsequences: false)
      pieces.append((String(parts[0]), parts.count > 1 ? String(parts[1]) : ""))
    }
  }

  func filled(_ values: [String: String]) -> String {
    pieces.map { $0.text + (values[$0.place] ?? "") }.joined()
  }
}
