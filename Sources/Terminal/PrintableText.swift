import Glibc

// Names, errors and output are untrusted and end up in terminals and logs. Control, bidirectional and invisible
// characters are escaped as in JSON, which makes them visible and harmless.

extension Unicode.Scalar {
  /// Whether the scalar needs escaping: controls (C0, DEL, C1), line and paragraph separators, format characters such
  /// as bidirectional overrides, and invisible characters (Unicode Standard Annex 44, General_Category and
  /// Default_Ignorable_Code_Point).
  package var isUnprintable: Bool {
    if value < 0x7F { return value < 0x20 }
    switch properties.generalCategory {
    case .control, .format, .lineSeparator, .paragraphSeparator: return true
    default: return properties.isDefaultIgnorableCodePoint
    }
  }

  /// The JSON escape, such as `\n` or `\u001b`; a surrogate pair beyond U+FFFF (RFC 8259, section 7).
  package var escaped: String {
    switch self {
    case "\n": "\\n"
    case "\r": "\\r"
    case "\t": "\\t"
    default:
      UTF16.encode(self)!.map { unit in
        let digits = String(unit, radix: 16)
        return "\\u" + String(repeating: "0", count: 4 - digits.count) + digits
      }.joined()
    }
  }
}

extension String {
  /// Returns the string with unprintable characters escaped, safe for a terminal or a log line.
  /// - Parameter keepingLines: whether line breaks and tabs stay.
  package func printable(keepingLines: Bool = false) -> String {
    // Fast path: nearly all text is printable ASCII.
    let kept: [UInt8] = keepingLines ? [UInt8(ascii: "\n"), UInt8(ascii: "\t")] : []
    if utf8.allSatisfy({ (0x20..<0x7F).contains($0) || kept.contains($0) }) { return self }
    var result = ""
    for scalar in unicodeScalars {
      if scalar.isUnprintable && !(keepingLines && (scalar == "\n" || scalar == "\t")) {
        result += scalar.escaped
      } else {
        result.unicodeScalars.append(scalar)
      }
    }
    return result
  }

  /// Like `printable`, but keeps and indents continuation lines, so that none looks like a separate message.
  package var printableBelow: String {
    printable(keepingLines: true).split(separator: "\n", omittingEmptySubsequences: false).joined(separator: "\n  ")
  }
}

/// A string in quotes, on one line, cut after 80 characters.
package func quoted(_ string: String) -> String {
  var result = "\""
  // A character can have any number of scalars.
  let shown = String(String.UnicodeScalarView(string.unicodeScalars.prefix(800))).prefix(80)
  for scalar in shown.unicodeScalars {
    switch scalar {
    case "\"", "\\": result += "\\\(scalar)"
    case _ where scalar.isUnprintable: result += scalar.escaped
    default: result.unicodeScalars.append(scalar)
    }
  }
  return result + (string.utf8.count > shown.utf8.count ? "…\"" : "\"")
}

/// Returns the strerror(3) text with a lowercase first letter, for use after a colon.
package func errorText(_ code: Int32) -> String {
  let text = String(cString: strerror(code))
  return text.prefix(1).lowercased() + String(text.dropFirst())
}
