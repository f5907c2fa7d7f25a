import JSONRPC
import Terminal

/// Lenient accessors for responses: a missing value or an unexpected type never traps.
extension JSON {
  /// The elements of an array; none for anything else.
  var elements: [JSON] { arrayValue ?? [] }

  /// The value as a cell of a table.
  var cell: String {
    switch self {
    case .string(let string): string
    case .null: "-"
    default: text
    }
  }

  /// A member as a cell of a table; a dash if it is missing.
  subscript(cell key: String) -> String { self[key]?.cell ?? "-" }

  /// Returns several members as a row of a table.
  func cells(_ keys: String...) -> [String] { keys.map { self[cell: $0] } }
}

extension StandardStreams {
  /// Pretty-prints a value to standard output.
  static func out(json: JSON) { out(json.pretty()) }
}
