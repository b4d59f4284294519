// Amends the shell completion scripts that ArgumentParser generates.
//
// `unum --join a` means `unum serve --join a`, but the scripts offer the options of `serve` only after that word. So
// each script gets a line that inserts `serve` if the first argument is an option.

enum Completions {
  /// For bash, zsh and fish: a line that only that shell's script has, and the text to insert after that line.
  private static var additions: [(line: String, addition: String)] {
    [
      (
        #"    local -r cur="${2}""#,
        #"    [[ "${COMP_WORDS[1]}" = -* ]] && COMP_WORDS=("${1}" serve "${COMP_WORDS[@]:1}") && ((COMP_CWORD++))"#
      ),
      (
        "    local context state state_descr line",
        #"    [[ "${words[2]}" = -* ]] && words=("${words[1]}" serve "${words[@]:1}") && ((CURRENT++))"#
      ),
      (
        "    set -l unparsed_tokens (__unum_tokens -pc)",
        """
            set -l typed $unparsed_tokens[2..] (commandline -t)
            string match -q -- '-*' "$typed[1]"; and set unparsed_tokens unum serve $unparsed_tokens[2..]
        """
      ),
    ]
  }

  /// Inserts the matching addition into a completion script. Returns any other text unchanged.
  static func amended(_ text: String) -> String {
    for (line, addition) in additions {
      guard let end = text.firstRange(of: line + "\n")?.upperBound else { continue }
      return "\(text[..<end])\(addition)\n\(text[end...])"
    }
    return text
  }
}
