// Byte operations for the paths that every job takes. Iterating over `String.utf8` costs about 30 instructions a byte.

extension String {
  /// Returns whether every UTF-8 byte satisfies `predicate`.
  @inlinable
  public func allBytesSatisfy(_ predicate: (UInt8) -> Bool) -> Bool {
    utf8.withContiguousStorageIfAvailable { $0.allSatisfy(predicate) } ?? utf8.allSatisfy(predicate)
  }
}

extension [UInt8] {
  /// Appends the UTF-8 bytes of `text`.
  public mutating func append(utf8 text: String) {
    if text.utf8.isEmpty { return }
    let isDone: Void? = text.utf8.withContiguousStorageIfAvailable { append(contentsOf: $0) }
    if isDone == nil { append(contentsOf: text.utf8) }
  }

  /// Appends a number in decimal ASCII digits, with a minus sign if it is negative.
  public mutating func append(decimal number: Int64) {
    // Int64.min has 20 characters.
    var digits = InlineArray<20, UInt8>(repeating: UInt8(ascii: "-"))
    var (rest, start) = (number.magnitude, digits.count)
    repeat {
      start -= 1
      digits[start] = UInt8(ascii: "0") + UInt8(rest % 10)
      rest /= 10
    } while rest > 0
    if number < 0 { start -= 1 }
    append(addingCapacity: digits.count - start) { output in
      for index in start..<digits.count { output.append(digits[index]) }
    }
  }
}
