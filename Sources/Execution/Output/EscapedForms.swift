/// The ways in which programs commonly print a value. `_escaping.py` in the Python client has the same ones.
enum EscapedForms {
  private typealias Scalar = Unicode.Scalar

  /// A longer value is a file rather than a password, and all its forms would take megabytes to match.
  private static let longestPassword = 4096

  /// The punctuation that URL encoders leave alone: RFC 3986, Python's `quote`, `encodeURIComponent`, HTML forms, PHP,
  /// SQLAlchemy, passwords in Go and in WHATWG URLs, and `encodeURI`.
  private static let keptInURLs = [
    "~", "~/", "~!'()*", "*", "", "~ +", "~$&+,;=", "~!$%&'()*+,", "~!#$&'()*+,/:;=?@",
  ]

  /// The forms of a whole value, without the quotes around them.
  static func all(of text: String) -> [String] {
    guard text.utf8.count <= longestPassword else { return literals(of: text) }
    return literals(of: text) + shell(text) + urls(text) + markup(text)
  }

  /// A string in JSON, and a string or bytes in Python.
  static func literals(of text: String) -> [String] {
    if text.unicodeScalars.allSatisfy({ isPrintableASCII($0) && !has(#"\"'"#, $0) }) { return [] }
    let quote = text.utf8.contains(UInt8(ascii: "\"")) ? "'" : ""
    func python(_ isEscaped: (Scalar) -> Bool) -> String {
      mapping(text) { backslashed($0, quote) ?? (isEscaped($0) ? bytes(of: $0, after: "\\x") : nil) }
    }
    return [
      json(text) { _ in false }, json(text) { !isPrintableASCII($0) },
      python { $0.isASCII && !isPrintableASCII($0) }, python { !isPrintableASCII($0) },
    ]
  }

  /// Traces, `export -p` and `printf %q`; also a quoted string in SQL or YAML.
  private static func shell(_ text: String) -> [String] {
    let quoted = [#"'\''"#, #"'"'"'"#, "''"].map { quote in mapping(text) { $0 == "'" ? quote : nil } }
    let escaped = [#"\"$`"#, #"\"$` !&'()*,;<>?[]^{|}"#].map { special in
      mapping(text) { has(special, $0) ? "\\\($0)" : nil }
    }
    let octal = mapping(text) { scalar in
      backslashed(scalar, "'")
        ?? (isPrintableASCII(scalar) ? nil : String(scalar).utf8.map { "\\" + digits(Int($0), 8, width: 3) }.joined())
    }
    return quoted + escaped + [octal, mapping(text) { backslashed($0, "'") }]
  }

  private static func urls(_ text: String) -> [String] {
    func encoded(keeping kept: String, plus: Bool, uppercase: Bool = true) -> String {
      mapping(text) { scalar in
        if plus, scalar == " " { return "+" }
        if scalar.isASCII && scalar.properties.isAlphabetic || has("0123456789-._", scalar) || has(kept, scalar) {
          return nil
        }
        let code = bytes(of: scalar, after: "%")
        return uppercase ? code.uppercased() : code
      }
    }
    let minimal = mapping(text) { has(":@/", $0) ? bytes(of: $0, after: "%").uppercased() : nil }
    return [minimal]
      + [false, true].flatMap { plus in
        keptInURLs.map { encoded(keeping: $0, plus: plus) } + [encoded(keeping: "~", plus: plus, uppercase: false)]
      }
  }

  /// HTML and XML, and JSON as Go and PHP write it to be safe within them.
  private static func markup(_ text: String) -> [String] {
    let quotes = [
      ("\"", "'"), ("&quot;", "'"), ("&quot;", "&#x27;"), ("&quot;", "&#39;"), ("&quot;", "&apos;"), ("&#34;", "&#39;"),
    ]
    let forms = quotes.map { double, single in
      let entities: [Scalar: String] = ["&": "&amp;", "<": "&lt;", ">": "&gt;", "\"": double, "'": single]
      return mapping(text) { entities[$0] }
    }
    return forms + [json(text) { has("<>&", $0) }, json(text, quotes: "\"/") { !isPrintableASCII($0) }]
  }

  private static func json(_ text: String, quotes: String = "\"", escaping isEscaped: (Scalar) -> Bool) -> String {
    mapping(text) { scalar in
      if let short = backslashed(scalar, quotes) { return short }
      guard scalar.value < 0x20 || isEscaped(scalar) else { return nil }
      return scalar.utf16.map { "\\u" + digits(Int($0), 16, width: 4) }.joined()
    }
  }

  private static func backslashed(_ scalar: Scalar, _ quotes: String) -> String? {
    switch scalar {
    case "\n": "\\n"
    case "\r": "\\r"
    case "\t": "\\t"
    default: scalar == "\\" || has(quotes, scalar) ? "\\\(scalar)" : nil
    }
  }

  private static func mapping(_ text: String, _ replacement: (Scalar) -> String?) -> String {
    var result = ""
    for scalar in text.unicodeScalars {
      if let other = replacement(scalar) { result += other } else { result.unicodeScalars.append(scalar) }
    }
    return result
  }

  private static func bytes(of scalar: Scalar, after prefix: String) -> String {
    String(scalar).utf8.map { prefix + digits(Int($0), 16, width: 2) }.joined()
  }

  private static func digits(_ number: Int, _ radix: Int, width: Int) -> String {
    String(("000" + String(number, radix: radix)).suffix(width))
  }

  private static func has(_ set: String, _ scalar: Scalar) -> Bool { set.unicodeScalars.contains(scalar) }
  private static func isPrintableASCII(_ scalar: Scalar) -> Bool { scalar.value >= 0x20 && scalar.value < 0x7F }
}
