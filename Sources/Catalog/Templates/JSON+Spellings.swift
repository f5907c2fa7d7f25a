import JSONRPC

extension JSON {
  /// Whether two valid definitions differ only in how they write a number, such as 2, 2.0 and "2", or an omitted field.
  func isSpelling(of other: JSON) -> Bool {
    switch (self, other) {
    case (.object(let left), .object(let right)):
      let sorted = [left, right].map { object in
        object.members.filter { !$0.value.isNull }.sorted { $0.key.utf8.lexicographicallyPrecedes($1.key.utf8) }
      }
      return sorted[0].elementsEqual(sorted[1]) {
        $0.key.utf8.elementsEqual($1.key.utf8) && $0.value.isSpelling(of: $1.value)
      }
    case (.array(let left), .array(let right)): return left.elementsEqual(right) { $0.isSpelling(of: $1) }
    case (.string(let text), let number) where number.doubleValue != nil: return Double(text) == number.doubleValue
    case (let number, .string(let text)) where number.doubleValue != nil: return Double(text) == number.doubleValue
    default: return self == other || (doubleValue != nil && doubleValue == other.doubleValue)
    }
  }
}
