/// The items of a list, which end with a line break of any style or with NUL. Blank ones are counted, but left out.
package struct ItemLines: Sequence, IteratorProtocol {
  private var rest: ArraySlice<UInt8>
  private var number = 0
  private let isNULSeparated: Bool

  package init(_ text: String, isNULSeparated: Bool = false) {
    (rest, self.isNULSeparated) = (Array(text.utf8)[...], isNULSeparated)
  }

  /// Returns the next item, numbered from 1 as in an editor.
  package mutating func next() -> (number: Int, text: String)? {
    while !rest.isEmpty {
      let item = rest.prefix { [isNULSeparated] in isNULSeparated ? $0 != 0 : $0 != 0x0A && $0 != 0x0D }
      rest.removeFirst(item.count)
      rest.removeFirst(rest.starts(with: "\r\n".utf8) ? 2 : Swift.min(rest.count, 1))
      number += 1
      let text = String(decoding: item, as: UTF8.self)
      if isNULSeparated ? !text.isEmpty : !text.allSatisfy(\.isWhitespace) { return (number, text) }
    }
    return nil
  }
}
