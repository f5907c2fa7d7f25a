extension String {
  /// Returns the text with its bytes percent-encoded (RFC 3986, section 2.1).
  /// - Parameter isPlain: whether a visible ASCII character other than "%" stays as it is.
  package func percentEncoded(keeping isPlain: (Character) -> Bool) -> String {
    utf8.map { byte in
      let character = Character(Unicode.Scalar(byte))
      let isKept = (0x21..<0x7F).contains(byte) && character != "%" && isPlain(character)
      return isKept ? String(character) : "%\([byte].hexadecimal.uppercased())"
    }.joined()
  }
}
