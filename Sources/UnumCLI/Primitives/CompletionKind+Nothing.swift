import ArgumentParser

extension CompletionKind {
  /// Offers no completions, as for a node's address. If an argument has no `CompletionKind` at all, zsh shows a message
  /// there instead of completing options.
  static var nothing: CompletionKind { .shellCommand("true") }
}
