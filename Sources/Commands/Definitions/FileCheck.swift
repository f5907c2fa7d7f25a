import JSONRPC
import JobFiles
import Supervisor
import Terminal

/// `apply --check`: validates files for `apply`, and pipelines, without a node.
enum FileCheck {
  static func run(_ paths: [String], credentials: [String], printsJSON: Bool) async throws(CommandFailure) {
    let files = try paths.map { (path) throws(CommandFailure) in try DefinitionFile(path, as: nil) }
    var (contents, unchecked): ([String], [String]) = ([], [])
    var runners: Set<String> = []
    for file in files where file.kind == .pipeline {
      // Its errors are in its report, and are thrown together with the other files'.
      guard let pipeline = try? Pipeline(file, isCheckedWhole: true) else { continue }
      pipeline.checkLocalFiles()
      pipeline.warnWithoutNode()
      contents.append(counted(pipeline.stepCount, "step"))
      runners.formUnion(pipeline.runners)
    }
    let definitions = files.filter { $0.kind == .definitions }
    if !definitions.isEmpty, let merged = try? AppliedFiles(definitions, readsSecrets: false),
      let check = try? merged.check()
    {
      for kind in DefinitionKind.all {
        guard let entries = merged.fields[kind.list] else { continue }
        contents.append(kind.isSingle ? kind.list : counted(entries.elements.count, kind.noun))
      }
      // The cluster's limits are unknown here.
      for source in merged.codeSources {
        _ = source.scan(limits: .widest, ownFiles: merged.paths + credentials, secretFiles: merged.secretFiles)
      }
      if !merged.codeSources.isEmpty {
        unchecked.append("whether the code fits jobs.max_files and jobs.max_file_bytes")
      }
      StandardStreams.warn(check.warnings + (await merged.warnings(on: nil) { _, _ in true }))
      runners.formUnion(check.foreignRunners.map(\.rawValue))
      unchecked += existence(of: check.foreignTemplates.map(\.rawValue), "template")
      if !merged.unreadSecrets.isEmpty { unchecked.append("what \(list(merged.unreadSecrets)) refer to") }
      unchecked.append("whether another file or a node's configuration owns these names")
    }
    try FileReport.requireValid(files.map(\.report))
    unchecked =
      existence(of: Array(runners), "runner") + unchecked + [
        "the cluster's executors, secrets and nodes, and the key's rights"
      ]
    if printsJSON { return StandardStreams.out(json: ["valid": true, "unchecked": JSON(strings: unchecked)]) }
    let summary = contents.isEmpty ? "no definitions" : contents.joined(separator: ", ")
    StandardStreams.out("valid: \(summary)\nnot checked without a node:\n" + unchecked.map { "  \($0)\n" }.joined())
  }

  private static func existence(of names: [String], _ noun: String) -> [String] {
    names.isEmpty
      ? []
      : [
        "whether the \(noun)\(names.count == 1 ? "" : "s") \(list(names.sorted())) exist\(names.count == 1 ? "s" : "")"
      ]
  }

  private static func list(_ names: [String]) -> String { listing(names, atMost: 10) }
}
