extension String {
  /// Splits at an ASCII character, comparing bytes: a combining mark after the separator must not hide it.
  package func fields(separatedBy separator: Unicode.Scalar, maxSplits: Int = .max, keepingEmpty: Bool = false)
    -> [String]
  {
    utf8.split(separator: UInt8(ascii: separator), maxSplits: maxSplits, omittingEmptySubsequences: !keepingEmpty)
      .map { String(Substring($0)) }
  }

  /// Parses a list of `name=value` entries, skipping those without `=`.
  package func assignments(separatedBy separator: Unicode.Scalar) -> [(name: String, value: String)] {
    fields(separatedBy: separator).compactMap { entry in
      let parts = entry.fields(separatedBy: "=", maxSplits: 1, keepingEmpty: true)
      return parts.count == 2 ? (parts[0], parts[1]) : nil
    }
  }
}
