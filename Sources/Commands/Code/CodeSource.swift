import ExactText
import JSONRPC
import JobFiles
import Terminal

/// The local directory with a runner's code, as a file for `apply` names it. Nodes never see these keys.
struct CodeSource {
  let runner: String
  let directory: String
  private let include: [String]
  private let exclude: [String]
  /// The patterns of `install.files`.
  private let installed: [String]
  private let report: FileReport
  /// The position of the field `code` in the parameters of `config.apply`.
  private let path: String

  /// Removes `from`, `include` and `exclude` from a runner's entry. Returns `nil` without a valid `from`.
  init?(takingFrom entry: inout JSONObject, at entryPath: String, of file: DefinitionFile) {
    guard var code = entry["code"]?.objectValue else { return nil }
    let (given, report, path) = (code, file.report, "\(entryPath).code")
    for key in ["from", "include", "exclude"] { code[key] = .none }
    entry["code"] = .object(code)
    func patterns(_ key: String) -> [String] {
      guard let value = given[key] else { return [] }
      if given["from"] == nil { report.add("\(path).\(key)", ": has no effect without from") }
      if value.strings == nil { report.add("\(path).\(key)", ": expected a pattern, or a list of patterns") }
      return value.strings ?? []
    }
    (include, exclude) = (patterns("include"), patterns("exclude"))
    installed = (given["install"]?["files"]?.strings ?? []).filter(PathPattern.isInside)
    guard let from = given["from"] else { return nil }
    guard let text = from.stringValue, !text.isEmpty, !text.hasZeroByte, given["id"] == nil else {
      report.add(
        "\(path).from", given["id"] == nil ? ": expected a directory" : ": conflicts with id; keep one of them")
      return nil
    }
    runner = entry["name"]?.stringValue ?? ""
    directory = text.hasPrefix("/") ? text : "\(file.directory)/\(text)"
    (self.report, self.path) = (report, path)
  }

  func isSame(as other: CodeSource) -> Bool {
    directory.isExactly(other.directory) && include == other.include && exclude == other.exclude
  }

  /// Finds the files, and names what it leaves out unasked. Returns `nil` after adding errors to the file's report.
  func scan(limits: FileLimits, ownFiles: [String], secretFiles: [String]) -> CodeScan.Outcome? {
    let found: CodeScan.Outcome
    do throws(FileError) {
      let filter = try CodeFilter(
        directory, include: include, exclude: exclude, ownFiles: ownFiles, secretFiles: secretFiles, lister: Git.listing
      )
      found = try CodeScan.run(filter, installed: installed, limits: limits)
    } catch {
      report.add("\(path).from", ": \(error)")
      return nil
    }
    guard found.refusals.isEmpty else {
      report.add("\(path).from", all: found.refusals.map { ": \($0)" })
      return nil
    }
    if !found.withheld.isEmpty {
      StandardStreams.error(
        "note: the code of runner \(runner) leaves out what may hold keys: \(listing(found.withheld, atMost: 10)); "
          + "name such a file in code.include to send it, or in code.exclude to silence this\n")
    }
    if !found.droppedDeep.isEmpty {
      StandardStreams.error(
        "note: code.exclude of runner \(runner) also leaves out the tracked directories "
          + "\(listing(found.droppedDeep, atMost: 10)); begin a pattern with / to match only at the top\n")
    }
    return found
  }
}
