extension Collection<UInt8> {
  /// The bytes as lowercase hexadecimal text, two digits each (RFC 4648, section 8).
  @inlinable public var hexadecimal: String {
    String(unsafeUninitializedCapacity: 2 * count) { text in
      var length = 0
      for byte in self {
        let (high, low) = (byte >> 4, byte & 15)
        (text[length], text[length + 1]) = (high + (high < 10 ? 0x30 : 0x57), low + (low < 10 ? 0x30 : 0x57))
        length += 2
      }
      return length
    }
  }
}

extension [UInt8] {
  /// Decodes hexadecimal text of either case. Returns `nil` for an odd length or any character that is no digit.
  public init?(hexadecimal text: some StringProtocol) {
    let digits = Array(text.utf8)
    guard digits.count.isMultiple(of: 2) else { return nil }
    func value(_ digit: UInt8) -> UInt8? {
      if digit &- 0x30 < 10 { return digit - 0x30 }
      return (digit | 0x20) &- 0x61 < 6 ? (digit | 0x20) - 0x57 : nil
    }
    self.init()
    while count < digits.count / 2 {
      guard let high = value(digits[2 * count]), let low = value(digits[2 * count + 1]) else { return nil }
      append(high << 4 | low)
    }
  }

  /// Returns bytes from the system's cryptographic random number generator.
  public static func random(count: Int) -> [UInt8] { (0..<count).map { _ in .random(in: .min ... .max) } }
}
