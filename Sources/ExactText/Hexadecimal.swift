extension Sequence<UInt8> {
  /// The bytes as lowercase hexadecimal text, two digits each (RFC 4648, section 8).
  public var hexadecimal: String {
    let digits = Array("0123456789abcdef".utf8)
    return String(decoding: flatMap { [digits[Int($0 >> 4)], digits[Int($0 & 15)]] }, as: UTF8.self)
  }
}

extension [UInt8] {
  /// Decodes hexadecimal text of either case. Returns `nil` for an odd length or any character that is no digit.
  public init?(hexadecimal text: some StringProtocol) {
    let digits = text.utf8.compactMap { Character(Unicode.Scalar($0)).hexDigitValue }
    guard digits.count == text.utf8.count, digits.count.isMultiple(of: 2) else { return nil }
    self = stride(from: 0, to: digits.count, by: 2).map { UInt8(digits[$0] << 4 | digits[$0 + 1]) }
  }

  /// Returns bytes from the system's cryptographic random number generator.
  public static func random(count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: .min ... .max) } }
}
