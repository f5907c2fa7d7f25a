import ExactText
import JobFiles
import Terminal

/// The files of `--each-file`.
struct FileItems {
  private(set) var paths: [String] = []

  /// Each file's path in its job's workspace, numbered from 1.
  var items: [(number: Int, text: String)] {
    paths.enumerated().map { ($0.offset + 1, RelativePath.ofInput($0.element)) }
  }

  init(_ patterns: [String], excluding excluded: [String], allowsEmpty: Bool) throws(CommandFailure) {
    var seen: Set<ExactText> = []
    for pattern in patterns {
      let matches: [String]
      do throws(FileError) {
        matches = try PatternSearch.localPaths(matching: pattern, excluding: Exclusions(excluded))
      } catch {
        throw .usage("--each-file: \(error)")
      }
      guard allowsEmpty || !matches.isEmpty else {
        throw .usage("--each-file: no file matches \(quoted(pattern))", hints: [Self.advice(for: pattern)])
      }
      paths += matches.filter { seen.insert(ExactText($0)).inserted }
    }
    guard paths.count <= ItemList.maximumItems else {
      throw .usage("--each-file: \(paths.count) files exceed the limit of \(ItemList.maximumItems) jobs in an array")
    }
  }

  private static func advice(for pattern: String) -> String {
    if OpenFile.isDirectory(pattern) { return "for the files in that directory, pass \(shellWord(pattern + "/*"))" }
    if pattern.hasPrefix("~") { return "the shell expands ~ only outside quotes, as in ~/'photos/*.png'" }
    if pattern.contains("{") { return "patterns have no braces; repeat --each-file instead" }
    return "pass --allow-empty to accept that"
  }
}
