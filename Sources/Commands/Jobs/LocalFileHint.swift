import Glibc
import Terminal

/// Explains a job's failure to find a file that exists on the caller's machine.
enum LocalFileHint {
  /// How shells and the C library report a missing file.
  private static let complaints = ["not found", "No such file"]

  static func text(payload: String, error: String) -> String? {
    let lines = error.suffix(4096).split(separator: "\n").filter { line in complaints.contains { line.contains($0) } }
    let words = payload.prefix(4096).split { $0.isWhitespace || "\"';|&<()".contains($0) }.map { String($0) }
    guard let path = words.first(where: { word in lines.contains { names(word, in: $0) } && isFile(word) }) else {
      return nil
    }
    let advice = words.count == 1 ? howToRun(path) : "send it with --input \(shellWord(path))"
    return "\(path) is a local file, but jobs start in an empty directory on their node; \(advice)"
  }

  private static func howToRun(_ path: String) -> String {
    let word = shellWord(path)
    if [".yaml", ".yml", ".json"].contains(where: path.hasSuffix) {
      return "run its steps with --pipeline \(word), or store its definitions with `hero-supervisor apply -f \(word)`"
    }
    return "run it with \(path.hasSuffix(".py") ? "--executor python " : "")--file \(word)"
  }

  /// Whether a line has the path, possibly made absolute. Its first word is the program that complains.
  private static func names(_ path: String, in line: Substring) -> Bool {
    let text = line.trimmingPrefix("exit status ").drop { $0.isNumber || $0 == ":" }
    return text.split { " :'\"".contains($0) }.dropFirst().contains { $0 == path || $0.hasSuffix("/\(path)") }
  }

  static func isFile(_ path: String) -> Bool {
    var status = stat()
    return stat(path, &status) == 0 && status.st_mode & S_IFMT == S_IFREG
  }
}
