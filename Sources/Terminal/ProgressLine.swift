import Glibc

/// A status line on standard error, redrawn in place. It prints only to a terminal.
package struct ProgressLine: ~Copyable {
  private let isShown = StandardStreams.errorIsTerminal
  private var isDrawn = false

  /// Erases from the cursor to the end of its line (ECMA-48, EL).
  package static let wipe = "\u{1B}[K"

  /// Erases the current line if standard error is a terminal, so that other output can take its place.
  package static func wipeTerminal() {
    if StandardStreams.errorIsTerminal { StandardStreams.error(Array("\r\(wipe)".utf8)) }
  }

  /// Creates a line that is not drawn yet.
  package init() {}

  /// Replaces the line with `text`, escaped and truncated to the terminal's width.
  package mutating func show(_ text: String) {
    guard isShown else { return }
    var size = winsize()
    let columns = ioctl(STDERR_FILENO, UInt(TIOCGWINSZ), &size) == 0 && size.ws_col > 0 ? Int(size.ws_col) : 80
    StandardStreams.error(Array("\r\(text.printable().prefix(columns - 1))\(Self.wipe)".utf8))
    isDrawn = true
  }

  /// Erases the line if it is drawn.
  package mutating func clear() {
    if isDrawn { Self.wipeTerminal() }
    isDrawn = false
  }

  package static func bar(_ done: Int, of total: Int) -> String {
    let width = 24
    let filled = min(width, width * done / max(total, 1))
    return "[\(String(repeating: "#", count: filled))\(String(repeating: "-", count: width - filled))]"
  }

  /// Elapsed time for people: `4.2 s`, `3 min 07 s`, `2 h 05 min`.
  package static func elapsed(_ duration: Duration) -> String {
    let (seconds, attoseconds) = duration.components
    if seconds < 60 { return "\(seconds).\(attoseconds / 100_000_000_000_000_000) s" }
    func twoDigits(_ number: Int64) -> String { number < 10 ? "0\(number)" : "\(number)" }
    if seconds < 3600 { return "\(seconds / 60) min \(twoDigits(seconds % 60)) s" }
    return "\(seconds / 3600) h \(twoDigits(seconds / 60 % 60)) min"
  }
}
