// The interactive terminal on standard input and output, for drawing on the whole screen and reading keys.
//
// A program that dies while it has the terminal leaves its user without cursor and echo. So the caller traps fatal
// signals before `take`, and calls `restore` when one arrives. A signal handler could call almost nothing.

import SystemPackage

#if canImport(Glibc)
  import Glibc
#else
  import Darwin
#endif

struct TerminalScreen: Sendable {
  private let before: termios

  /// Records the terminal's mode without changing it. Nil if there is no terminal.
  init?() {
    var mode = termios()
    guard FileDescriptor.standardOutput.isTerminal, unsafe tcgetattr(STDIN_FILENO, &mode) == 0 else { return nil }
    before = mode
  }

  /// Takes the terminal: keys arrive as they are typed, and are not shown. Ctrl-C and Ctrl-Z become ordinary keys, so
  /// they cannot end or stop the program, and Ctrl-S does not pause its output.
  func take() {
    var mode = before
    mode.c_lflag &= ~tcflag_t(ICANON | ECHO | ISIG)
    mode.c_iflag &= ~tcflag_t(IXON)
    _ = unsafe tcsetattr(STDIN_FILENO, TCSANOW, &mode)
    // Switch to the alternate screen, hide the cursor, and turn wrapping off, for unexpectedly wide characters.
    try? FileDescriptor.standardOutput.put("\u{1B}[?1049h\u{1B}[?25l\u{1B}[?7l")
  }

  /// Restores the terminal, including the content of its main screen.
  func restore() {
    try? FileDescriptor.standardOutput.put("\u{1B}[?7h\u{1B}[?25h\u{1B}[?1049l")
    var mode = before
    _ = unsafe tcsetattr(STDIN_FILENO, TCSANOW, &mode)
  }

  /// Draws over the last picture. The lines must fit.
  func draw(_ lines: [String]) {
    // Clear each line before writing it: clearing after a full line would erase its last character.
    let text = lines.map { "\u{1B}[K\($0)" }.joined(separator: "\r\n")
    try? FileDescriptor.standardOutput.put("\u{1B}[H\(text)\r\n\u{1B}[J")
  }

  /// The terminal's rows and columns; 24 by 80 if it does not report them.
  var size: (rows: Int, columns: Int) {
    var size = winsize()
    guard unsafe ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_row > 0, size.ws_col > 0 else {
      return (24, 80)
    }
    return (Int(size.ws_row), Int(size.ws_col))
  }

  /// Whether somebody typed q or Ctrl-C since the last call, or the terminal is gone. It does not wait.
  var isQuitRequested: Bool {
    var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    while unsafe poll(&input, 1, 0) > 0 {
      var key: UInt8 = 0
      guard unsafe read(STDIN_FILENO, &key, 1) == 1, key != UInt8(ascii: "q"), key != TerminalScreen.controlC else {
        return true
      }
    }
    return false
  }

  private static let controlC: UInt8 = 3
}
