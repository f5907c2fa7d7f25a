import EventLoop
import Glibc
import Terminal

/// Reads a secret from the terminal on standard input, without echo.
enum SecretPrompt {
  /// Linux drops the rest of a longer line (termios(3)).
  private static let lineBytes = 4095
  /// A paste is over after this pause.
  private static let pasteMilliseconds: Int32 = 200
  private static let interrupt: UInt8 = 0x03

  /// Returns one line. Further pasted lines are an error, and are consumed so that the shell does not run them.
  static func readLine() throws(CommandFailure) -> [UInt8] {
    var original = termios()
    guard tcgetattr(STDIN_FILENO, &original) == 0 else { throw .failed("cannot read from the terminal") }
    var mode = original
    // Ctrl-C ends the line instead of the process, which would leave the echo off.
    mode.c_lflag &= ~tcflag_t(ECHO | ISIG)
    mode.c_lflag |= tcflag_t(ICANON)
    withUnsafeMutableBytes(of: &mode.c_cc) { $0[Int(VEOL)] = interrupt }
    tcsetattr(STDIN_FILENO, TCSAFLUSH, &mode)
    defer {
      tcsetattr(STDIN_FILENO, TCSAFLUSH, &original)
      show("\n")
    }
    show("Value (one line): ")
    let line = Array(readChunk().prefix { $0 != 0x0A })
    if line.contains(interrupt) { throw .failed("cancelled") }
    // The last pasted line may lack its line ending.
    mode.c_lflag &= ~tcflag_t(ICANON)
    tcsetattr(STDIN_FILENO, TCSANOW, &mode)
    let hints = ["redirect standard input from a file: secret set NAME --runner RUNNER < FILE"]
    if discardPaste() || String(decoding: line, as: UTF8.self).contains(/^\s*-----BEGIN [^-]*-----\s*$/) {
      throw .usage("the value has several lines, but the prompt takes only one", hints: hints)
    }
    guard line.count < lineBytes else { throw .usage("the value is too long for a terminal", hints: hints) }
    return line
  }

  /// Reads until the input pauses, and returns whether it had more than line endings.
  private static func discardPaste() -> Bool {
    var input = pollfd(fd: STDIN_FILENO, events: Int16(POLLIN), revents: 0)
    var hasText = false
    while poll(&input, 1, pasteMilliseconds) > 0 {
      let chunk = readChunk()
      if chunk.isEmpty { break }
      if chunk.contains(where: { $0 >= 0x20 }) { hasText = true }
    }
    return hasText
  }

  private static func readChunk() -> [UInt8] {
    var bytes = [UInt8](repeating: 0, count: lineBytes + 1)
    let count = read(STDIN_FILENO, &bytes, lineBytes + 1)
    return Array(bytes.prefix(max(0, count)))
  }

  /// Writes to the terminal, even if standard error is redirected.
  private static func show(_ text: String) {
    do { try WholeWrite.write(Array(text.utf8), to: STDIN_FILENO, "prompt") } catch { StandardStreams.error(text) }
  }
}
