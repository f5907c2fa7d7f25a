import Glibc
import Synchronization

/// A view redrawn in place on the terminal's alternate screen. Closing it restores the previous contents.
package final class Screen: Sendable {
  private let isOpen = Mutex(true)

  /// Whether standard output is a terminal.
  package static var isTerminal: Bool { isatty(STDOUT_FILENO) == 1 }

  /// The terminal's current size, or 80 by 24 if it is unknown.
  package static var size: (columns: Int, rows: Int) {
    var size = winsize()
    guard ioctl(STDOUT_FILENO, UInt(TIOCGWINSZ), &size) == 0, size.ws_col > 0, size.ws_row > 0 else { return (80, 24) }
    return (Int(size.ws_col), Int(size.ws_row))
  }

  /// Switches to the alternate screen and hides the cursor (xterm's private modes 1049 and 25).
  package init() { StandardStreams.out(Array("\u{1B}[?1049h\u{1B}[?25l".utf8)) }

  /// Replaces the screen's contents with `text`.
  package func draw(_ text: String) {
    isOpen.withLock { isOpen in
      guard isOpen else { return }
      let (columns, rows) = Self.size
      StandardStreams.out(Array(Self.frame(text, columns: columns, rows: rows, isColoured: Colours.areEnabled).utf8))
    }
  }

  /// Restores the terminal. Later calls to `draw` do nothing.
  package func close() {
    isOpen.withLock { isOpen in
      if isOpen { StandardStreams.out(Array("\u{1B}[?25h\u{1B}[?1049l".utf8)) }
      isOpen = false
    }
  }

  /// Returns the sequence that overwrites the screen line by line, clipped to its size (ECMA-48: CUP, EL, ED).
  static func frame(_ text: String, columns: Int, rows: Int, isColoured: Bool = false) -> String {
    var lines = text.split(separator: "\n", omittingEmptySubsequences: false).map(String.init)
    if lines.last == "" { lines.removeLast() }
    if lines.count > rows { lines = lines.prefix(rows - 1) + ["… \(lines.count - rows + 1) more"] }
    lines = lines.map { $0.printable().cut(toWidth: columns) }
    // After a full line the cursor stays on its last character, which EL and ED would erase.
    func isFull(_ line: String) -> Bool { Table.width(line) == columns }
    let drawn = lines.map { (isColoured ? Colours.painted($0) : $0) + (isFull($0) ? "" : "\u{1B}[K") }
    let frame = "\u{1B}[H" + drawn.joined(separator: "\r\n")
    guard let last = lines.last, isFull(last) else { return frame + "\u{1B}[J" }
    return lines.count < rows ? frame + "\r\n\u{1B}[J" : frame
  }
}

extension String {
  /// Truncates the string to `columns` terminal columns, ending with an ellipsis if it was too wide.
  package func cut(toWidth columns: Int) -> String {
    guard Table.width(self) > columns else { return self }
    var (result, width) = ("", 0)
    for character in self {
      width += Table.width(String(character))
      if width > columns - 1 { break }
      result.append(character)
    }
    return result + "…"
  }
}
