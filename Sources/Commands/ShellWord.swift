/// Quotes text as one word of a shell command, unless it needs no quotes.
func shellWord(_ text: String) -> String {
  if !text.isEmpty, text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "_-./".contains($0)) }) {
    return text
  }
  return "'" + text.unicodeScalars.map { $0 == "'" ? "'\\''" : String($0) }.joined() + "'"
}
