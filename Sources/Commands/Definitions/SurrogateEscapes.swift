/// JSON writes an emoji as two escapes, `\ud83d\ude00`, which libyaml rejects. Only the parser knows whether they stand
/// in double quotes, so each pair passes through it as a mark and its eight digits, which take as many bytes.
enum SurrogateEscapes {
  /// A noncharacter, which Unicode reserves for a program's internal use.
  private static let mark = Array("\u{10FFFE}".utf8)
  private static let escape = Array(#"\u"#.utf8)
  private static let length = 12

  static func hidden(in text: String) -> [UInt8] {
    var (bytes, index) = (Array(text.utf8), 0)
    while let start = bytes.dropFirst(index).firstIndex(of: escape[0]), start + length <= bytes.count {
      index = start + 2
      let pair = Array(bytes[start..<start + length])
      let digits = Array(pair[2..<6]) + Array(pair[8...])
      guard pair == written(digits), character(digits) != nil else { continue }
      bytes.replaceSubrange(start..<start + length, with: mark + digits)
    }
    return bytes
  }

  static func restored(in scalar: [UInt8], isDoubleQuoted: Bool) -> String {
    var (bytes, rest): ([UInt8], ArraySlice<UInt8>) = ([], scalar[...])
    while let start = rest.firstIndex(of: mark[0]) {
      let digits = Array(rest[start...].prefix(length).dropFirst(mark.count))
      if rest[start...].starts(with: mark), let character = character(digits) {
        bytes += rest[..<start]
        bytes += isDoubleQuoted ? Array(character.utf8) : written(digits)
        rest = rest[start...].dropFirst(length)
      } else {
        bytes += rest[...start]
        rest = rest[start...].dropFirst()
      }
    }
    return String(decoding: bytes + Array(rest), as: UTF8.self)
  }

  private static func written(_ digits: [UInt8]) -> [UInt8] {
    [digits[..<4], digits[4...]].flatMap { escape + Array($0) }
  }

  private static func character(_ digits: [UInt8]) -> String? {
    guard let pair = UInt32(String(decoding: digits, as: UTF8.self), radix: 16) else { return nil }
    let units = [UInt16(pair >> 16), UInt16(pair & 0xFFFF)]
    return UTF16.isLeadSurrogate(units[0]) ? String(validating: units, as: UTF16.self) : nil
  }
}
