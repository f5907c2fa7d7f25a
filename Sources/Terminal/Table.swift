import CUTF8Proc

/// A text table with a header, aligned columns two spaces apart, and no trailing spaces. Cells are escaped, so they
/// cannot break the layout or inject terminal commands.
package struct Table {
  private var header: [String]
  private let rightAligned: Set<String>
  private var rows: [[String]]

  /// Creates a table. Each row must have exactly one cell per column.
  /// - Parameter rightAligned: the titles of the columns that are not aligned left.
  package init(_ header: [String], rightAligned: Set<String> = [], rows: [[String]]) {
    precondition(rows.allSatisfy { $0.count == header.count }, "a row does not have exactly one cell per column")
    self.header = header
    self.rightAligned = rightAligned
    self.rows = rows.map { $0.map { $0.printable() } }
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
        text += rightAligned.contains(header[column]) ? padding + cell : cell + padding
        text += "  "
      }
      while text.last == " " { text.removeLast() }
      result += text + "\n"
    }
    return result
  }

  /// Terminal columns that a text takes, near enough: wide East Asian characters and emoji take two, combining ones
  /// none (Unicode Standard Annex 11).
  static func width(_ text: String) -> Int {
    text.reduce(0) { $0 + max(1, Int(utf8proc_charwidth(Int32($1.unicodeScalars.first?.value ?? 0)))) }
  }
}
