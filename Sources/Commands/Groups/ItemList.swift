import Glibc
import NodeSettings
import Supervisor
import Terminal

/// The items of `--each-line`.
struct ItemList {
  static let maximumItems = 100_000
  /// Linux limits a variable, with its name, to 128 KiB.
  private static let maximumItemBytes = 131_000
  private static let maximumBytes = 64 << 20

  /// What messages call the file.
  let name: String
  /// Numbered from 1 as in an editor. Blank lines are counted, but are no items.
  private(set) var items: [(number: Int, text: String)] = []
  private let isNULSeparated: Bool

  /// - Parameter path: `-` is standard input.
  init(_ path: String, isNULSeparated: Bool) throws(CommandFailure) {
    name = path == "-" ? "standard input" : path
    self.isNULSeparated = isNULSeparated
    let text = try read(path)
    if isNULSeparated, !text.utf8.contains(0), text.utf8.contains(0x0A) {
      throw .usage("\(name) has lines but no NUL; omit --null")
    }
    // Splitting all at once would take gigabytes for a file of short lines, before any limit applies.
    for (number, item) in ItemLines(text, isNULSeparated: isNULSeparated) { try add(item, number: number) }
  }

  private func read(_ path: String) throws(CommandFailure) -> String {
    let limit = Self.maximumBytes
    let bytes: [UInt8]
    do throws(FileBytes.Failure) {
      bytes =
        try path == "-"
        ? FileBytes.readAll(STDIN_FILENO, named: name, limit: limit) : FileBytes.read(path, limit: limit).bytes
    } catch {
      guard error.code == EFBIG else { throw .usage("cannot read \(name): \(error.reason)") }
      throw .usage("\(name) exceeds the limit of \(limit >> 20) MiB")
    }
    do throws(TextFile.Failure) { return try TextFile.decode(bytes, isNULSeparated: isNULSeparated) } catch {
      let advice =
        error.cause == .containsNUL ? ", or pass --null if NUL separates the items, as with find -print0" : ""
      throw .usage("\(name): \(error.reason)\(advice)")
    }
  }

  private mutating func add(_ text: String, number: Int) throws(CommandFailure) {
    var place: String { "\(name): \(isNULSeparated ? "item" : "line") \(number)" }
    guard text.utf8.count <= Self.maximumItemBytes else {
      throw .usage("\(place) is longer than \(Self.maximumItemBytes) bytes")
    }
    guard items.count < Self.maximumItems else {
      throw .usage("\(place) exceeds the limit of \(Self.maximumItems) jobs in an array; split the list")
    }
    items.append((number, text))
  }
}
