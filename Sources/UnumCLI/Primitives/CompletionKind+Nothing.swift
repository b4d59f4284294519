import ArgumentParser

extension CompletionKind {
  /// For arguments that no shell can guess, such as the address of a node. Without any kind, zsh would show a message
  /// instead of completing an option that the user has begun.
  static var nothing: CompletionKind { .shellCommand("true") }
}
