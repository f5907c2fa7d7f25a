/// A text table with a header, aligned columns two spaces apart, and no trailing spaces. Cells are escaped, so they
/// cannot break the layout or inject terminal commands.
package struct Table {
  /// The edge of a column at which its cells line up.
  package enum Alignment { case left, right }

  private var header: [String]
  private var alignments: [Alignment]
  private var rows: [[String]] = []

  /// Creates a table with the given columns and no rows.
  package init(_ columns: [(title: String, alignment: Alignment)]) {
    header = columns.map(\.title)
    alignments = columns.map(\.alignment)
  }

  /// Appends a row, which must have exactly one cell per column.
  package mutating func add(_ cells: [String]) {
    precondition(cells.count == header.count, "a row has a cell for each column")
    rows.append(cells.map { $0.printable() })
  }

  /// Renders the table for standard output, omitting columns only if that is a terminal and too narrow.
  /// - Parameter titles: the optional columns, in the order in which to drop them.
  package func rendered(dropping titles: [String]) -> String {
    rendered(in: Screen.isTerminal ? Screen.size.columns : nil, dropping: titles)
  }

  /// - Parameter columns: the terminal's width; `nil` for no limit.
  func rendered(in columns: Int?, dropping titles: [String]) -> String {
    var table = self
    for title in titles {
      guard let columns, table.rendered.split(separator: "\n").contains(where: { Self.width(String($0)) > columns }),
        let index = table.header.firstIndex(of: title)
      else { continue }
      table.header.remove(at: index)
      table.alignments.remove(at: index)
      for row in table.rows.indices { table.rows[row].remove(at: index) }
    }
    return table.rendered
  }

  /// The whole table, with a newline after every row.
  package var rendered: String {
    let lines = [header] + rows
    let widths = header.indices.map { column in lines.map { Self.width($0[column]) }.max() ?? 0 }
    var result = ""
    for line in lines {
      var text = ""
      for (column, cell) in line.enumerated() {
        let padding = String(repeating: " ", count: widths[column] - Self.width(cell))
        text += alignments[column] == .right ? padding + cell : cell + padding
        text += "  "
      }
      result += text.trimmingTrailingSpaces + "\n"
    }
    return result
  }

  /// Terminal columns that a text takes, near enough: wide East Asian characters and emoji take two, combining ones
  /// none (Unicode Standard Annex 11).
  static func width(_ text: String) -> Int {
    text.reduce(0) { sum, character in
      let first = character.unicodeScalars.first?.value ?? 0
      let isWide =
        (0x1100...0x115F).contains(first) || (0x2E80...0xA4CF).contains(first) || (0xAC00...0xD7A3).contains(first)
        || (0xF900...0xFAFF).contains(first) || (0xFE30...0xFE6F).contains(first) || (0xFF00...0xFF60).contains(first)
        || (0x1F300...0x1FAFF).contains(first) || (0x20000...0x3FFFD).contains(first)
      return sum + (isWide ? 2 : 1)
    }
  }
}

extension String {
  fileprivate var trimmingTrailingSpaces: String {
    guard let last = lastIndex(where: { $0 != " " }) else { return "" }
    return String(self[...last])
  }
}
