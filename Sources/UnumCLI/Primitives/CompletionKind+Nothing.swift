import ArgumentParser

extension CompletionKind {
  /// Offers no completions, as for a node's address. Without a kind, zsh would show a message and not complete options.
  static var nothing: CompletionKind { .shellCommand("true") }
}
