/// Returns the text without the whitespace at its ends. A byte order mark counts as such, because `$(cat file)` keeps it.
package func trimmed(_ text: some StringProtocol) -> String {
  func isContent(_ scalar: Unicode.Scalar) -> Bool {
    (0x21...0x7E).contains(scalar.value) || !(scalar.properties.isWhitespace || scalar == "\u{FEFF}")
  }
  let scalars = String(text).unicodeScalars
  guard let first = scalars.firstIndex(where: isContent), let last = scalars.lastIndex(where: isContent) else {
    return ""
  }
  return String(scalars[first...last])
}
