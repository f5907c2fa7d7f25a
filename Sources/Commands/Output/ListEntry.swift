import JSONRPC
import Terminal

/// The `show` commands of things for which the API has only a list.
enum ListEntry {
  /// Returns the entries with a name. If there is none, fails as a node does for an unknown name.
  static func find(_ kind: String, _ name: String, by field: String = "name", in list: JSON) throws(CommandFailure)
    -> [JSON]
  {
    let entries = list.elements.filter { $0[cell: field].utf8.elementsEqual(name.utf8) }
    if entries.isEmpty { throw CommandFailure(.notFound(kind, name)) }
    return entries
  }

  /// Prints each field on a line.
  static func print(_ entry: JSON, asJSON: Bool) {
    if asJSON { return StandardStreams.out(json: entry) }
    for (key, value) in entry.objectValue?.members ?? [] {
      let text = value.arrayValue.map { $0.map(\.cell).joined(separator: ", ") } ?? value.cell
      StandardStreams.out("\(key): \(text.isEmpty ? "-" : text.printable())\n")
    }
  }
}
