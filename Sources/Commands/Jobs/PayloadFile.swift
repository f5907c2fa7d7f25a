import Glibc
import NodeSettings
import Terminal

/// Reads a job's payload from a file or standard input.
enum PayloadFile {
  /// Scripts for the built-in interpreters are converted from Windows text. Any other payload is data and stays exact.
  /// - Parameter path: `nil` for standard input.
  static func read(_ path: String?, executor: String) throws(CommandFailure) -> String {
    let name = path ?? "standard input"
    let bytes: [UInt8]
    do throws(FileBytes.Failure) {
      if let path {
        bytes = try FileBytes.read(path).bytes
      } else {
        bytes = try FileBytes.readAll(STDIN_FILENO, named: name)
      }
    } catch {
      throw .usage("cannot read the payload from \(name): \(error.reason)")
    }
    if executor == "shell" || executor == "python", let script = try decodedScript(bytes, named: name) {
      let clean = withUnixLineEndings(script)
      for warning in warnings(about: clean, isShell: executor == "shell") {
        StandardStreams.error("warning: \(name): \(warning)\n")
      }
      return clean
    }
    guard let text = String(validating: bytes, as: UTF8.self) else {
      throw .usage("the payload in \(name) is not UTF-8 text", hints: ["save it as UTF-8, or encode it with base64"])
    }
    return text
  }

  /// Returns `nil` for bytes that are not text, since a script may carry data with NUL in it.
  private static func decodedScript(_ bytes: [UInt8], named name: String) throws(CommandFailure) -> String? {
    do throws(TextFile.Failure) { return try TextFile.decode(bytes) } catch {
      // No script begins with data.
      if error.cause == .system || bytes.prefix(2).contains(0) { throw .usage("\(name): \(error.reason)") }
      return nil
    }
  }

  /// The first line decides: in a Unix script, a later CRLF is data, such as an HTTP request in a here-document.
  private static func withUnixLineEndings(_ script: String) -> String {
    if !script.utf8.contains(0x0A) {
      return String(decoding: script.utf8.map { $0 == 0x0D ? 0x0A : $0 }, as: UTF8.self)
    }
    guard script.first(where: { $0 == "\n" || $0 == "\r\n" }) == "\r\n" else { return script }
    return script.split(separator: "\r\n" as Character, omittingEmptySubsequences: false).joined(separator: "\n")
  }

  /// The reasons why a script might succeed without doing what its author meant.
  private static func warnings(about script: String, isShell: Bool) -> [String] {
    if script.allSatisfy(\.isWhitespace) { return ["the script is empty, so it does nothing"] }
    var warnings: [String] = []
    if isShell, let index = script.utf8.firstIndex(of: 0x0D) {
      let line = script.utf8[..<index].count { $0 == 0x0A } + 1
      warnings.append(
        "line \(line) has a carriage return, which the shell takes as text; unless that is intended, save it with LF line endings"
      )
    }
    if let notice = SlurmScript(script).notice { warnings.append(notice) }
    return warnings
  }
}
