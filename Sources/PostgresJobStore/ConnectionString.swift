import CLibPQ
import Glibc

/// Describes errors in a connection string without revealing any part of it.
///
/// libpq quotes the text that it cannot parse, which would leak a password containing "%", "@" or a space to the log
/// and the terminal. So only the kind of error is reported, never libpq's quotation.
public enum ConnectionString {
  /// Validates a connection string without connecting (libpq documentation, "Connection Strings").
  /// - Returns: why it is invalid, phrased to follow a colon; `nil` if it is valid.
  public static func problem(with text: String) -> String? {
    if let problem = ClientLibrary.problem { return problem }
    if text.utf8.contains(0) { return "it contains NUL" }
    var parseError: UnsafeMutablePointer<CChar>?
    guard let options = libpq.conninfoParse(text, &parseError) else {
      defer { libpq.freemem(parseError) }
      return parseError.map { explanation(for: String(cString: $0), in: text) } ?? "out of memory"
    }
    defer { libpq.conninfoFree(options) }
    return problem(inURL: text) ?? problem(in: values(of: options))
  }

  /// Returns the options that a connection string sets; `nil` if it is malformed.
  static func values(in text: String) -> [String: String]? {
    guard let options = libpq.conninfoParse(text, nil) else { return nil }
    defer { libpq.conninfoFree(options) }
    return values(of: options)
  }

  /// Returns the options with those of the service file and the environment, but not the hosts. Blocking.
  static func effectiveValues(of text: String) -> [String: String] {
    // libpq resolves a service only for a connection. With more hosts than addresses, it stops right after that.
    guard let handle = connect([("dbname", text), ("host", "a,b"), ("hostaddr", "-")]) else { return [:] }
    defer { libpq.finish(handle) }
    guard let options = libpq.conninfo(handle) else { return [:] }
    defer { libpq.conninfoFree(options) }
    return values(of: options)
  }

  /// Calls `PQconnectdbParams`. `dbname` may be a connection string, and later options override earlier ones.
  static func connect(_ options: [(String, String)]) -> OpaquePointer? {
    let keys = options.map { strdup($0.0) } + [nil]
    let values = options.map { strdup($0.1) } + [nil]
    defer { for word in keys + values { free(word) } }
    let expandDBName: Int32 = 1
    return libpq.connectdbParams(keys.map { UnsafePointer($0) }, values.map { UnsafePointer($0) }, expandDBName)
  }

  /// Returns the options that a parsed connection string sets, by keyword.
  private static func values(of options: UnsafeMutablePointer<PQconninfoOption>) -> [String: String] {
    var values: [String: String] = [:]
    var option = options
    while let keyword = option.pointee.keyword {
      values[String(cString: keyword)] = option.pointee.val.map { String(cString: $0) }
      option += 1
    }
    return values
  }

  /// Redacts a connection error from libpq. Errors raised before the attempt to connect quote option values, so they
  /// are truncated at the first value.
  static func redacted(_ message: String) -> String {
    let lines = message.split(whereSeparator: \.isNewline).map(withoutRefusedValue)
    let line = PostgresError.inOneLine(lines.joined(separator: "\n"))
    if ["connection to server", "could not translate host name"].contains(where: line.hasPrefix) { return line }
    let words = line.prefix { $0 != "\"" && $0 != ":" }
    return "the connection string: libpq rejected an option (\(words.trimmingTrailingSpaces))"
  }

  /// Redacts values that libpq validates per host: `connection to server … failed: invalid integer value "…" for …`.
  private static func withoutRefusedValue(_ line: Substring) -> Substring {
    guard let start = line.firstRange(of: "failed: invalid ")?.upperBound else { return line }
    return line[..<(line[start...].firstIndex(of: "\"") ?? line.endIndex)] + "for an option"
  }

  /// Maps an error from `PQconninfoParse` to a safe message, by its prefix.
  private static func explanation(for parseError: String, in text: String) -> String {
    let quoting = "put a value with spaces in single quotes, or use %20 in a URL"
    let unknown = "that libpq \(ClientLibrary.version) does not know"
    if let rest = afterCredentials(inURL: text) {
      if parseError.hasPrefix("invalid URI query parameter"), let (number, advice) = unknownParameter(in: rest) {
        return "parameter \(number) after the \"?\" is an option \(unknown); \(advice)"
      }
    } else if text.utf8.firstRange(of: "://".utf8) != nil, values(in: String(text.prefix { $0 != " " })) == nil {
      return "a URL must start with postgresql://, without quotes, jdbc: or the name of a driver"
    } else if parseError.hasPrefix("invalid connection option") {
      let name = parseError.split(separator: "\"").dropFirst().first ?? ""
      let before = text.utf8.firstRange(of: " \(name)".utf8).flatMap { values(in: String(text[..<$0.lowerBound])) }
      return "option \((before?.count ?? 0) + 1) is one \(unknown); remove it, or \(quoting)"
    }
    let known: [(prefix: String, text: String)] = [
      (
        "invalid percent-encoded token",
        "\"%\" must be followed by two hexadecimal digits; write a literal percent sign as %25"
      ),
      ("forbidden value %00", "it contains %00"),
      ("missing \"=\"", "an option has no \"=\"; \(quoting); name a file as file:PATH"),
      ("unterminated quoted string", "unclosed quotation mark"),
      ("missing key/value separator", "query parameters must be NAME=VALUE, separated by \"&\""),
      ("extra key/value separator", "query parameters must be NAME=VALUE, separated by \"&\""),
      ("unexpected character", "its host or port is malformed"),
      ("end of string reached", "the \"]\" of an IPv6 address is missing"),
      ("IPv6 host address", "the IPv6 address between \"[\" and \"]\" is missing"),
    ]
    return known.first { parseError.hasPrefix($0.prefix) }?.text ?? "libpq cannot parse it"
  }

  /// Finds the first query parameter that libpq rejects. Its name stays unsaid, since it may be part of a password.
  private static func unknownParameter(in url: Substring.UTF8View) -> (number: Int, advice: String)? {
    let query = url.drop { $0 != UInt8(ascii: "?") }.dropFirst()
    let parameters = query.split(separator: UInt8(ascii: "&")).map { String(decoding: $0, as: UTF8.self) }
    guard let index = parameters.firstIndex(where: { values(in: "postgresql://?\($0)") == nil }) else { return nil }
    let choosesSchema = ["schema=", "search_path=", "currentSchema="].contains(where: parameters[index].hasPrefix)
    return (index + 1, choosesSchema ? "choose a schema with options=-csearch_path%3DNAME instead" : "remove it")
  }

  /// Returns what follows the user name and password of a URL; `nil` if `text` is no URL for libpq.
  private static func afterCredentials(inURL text: String) -> Substring.UTF8View? {
    guard let scheme = ["postgresql://", "postgres://"].first(where: text.hasPrefix) else { return nil }
    let rest = text[...].utf8.dropFirst(scheme.utf8.count)
    guard let end = rest.firstIndex(where: { $0 == UInt8(ascii: "@") || $0 == UInt8(ascii: "/") }),
      rest[end] == UInt8(ascii: "@")
    else { return rest }
    return rest[rest.index(after: end)...]
  }

  /// Detects an unescaped "@" or "/" in a password. libpq would parse part of the password as the host or database
  /// name, and those appear in messages.
  private static func problem(inURL text: String) -> String? {
    let path = afterCredentials(inURL: text)?.prefix { $0 != UInt8(ascii: "?") }
    guard path?.contains(UInt8(ascii: "@")) == true else { return nil }
    return "unexpected \"@\" after the host; in a user name or password write %40 for \"@\" and %2F for \"/\""
  }

  private static func problem(in values: [String: String]) -> String? {
    if values["dbname"]?.contains("://") == true { return "the database's name in it is a URL" }
    if values["port", default: ""].split(separator: ",").allSatisfy(isPort) { return nil }
    return "its port is not a number from 1 to 65535; in a URL write %2F for a \"/\" in the password"
  }

  private static func isPort(_ text: Substring) -> Bool {
    text.utf8.allSatisfy { (0x30...0x39).contains($0) } && (1...65535).contains(Int(text) ?? 0)
  }
}

extension Substring {
  fileprivate var trimmingTrailingSpaces: Substring {
    lastIndex { $0 != " " }.map { self[...$0] } ?? ""
  }
}
