// The YAML files that users write: definitions for `apply`, and pipelines.

import JSONRPC

@testable import Catalog
@testable import Commands

/// Checks a file as `apply --check` does, and returns whether it is valid.
func readFile(_ bytes: [UInt8]) -> Bool {
  guard let file = parse(bytes) else { return false }
  // An absolute path could name a device or a pipe.
  if JSON.object(file.fields).serialized().contains(#"file":"/"#.utf8) { return false }
  if file.kind == .pipeline {
    let pipeline = try? Pipeline(file, isCheckedWhole: true)
    pipeline?.warnWithoutNode()
    return pipeline != nil
  }
  guard let fields = validFields(of: file) else { return false }
  for kind in [DefinitionKind.runner, .template, .schedule, .service] {
    for entry in fields[kind.list]?.arrayValue?.compactMap(\.objectValue) ?? [] {
      _ = SettingWarnings().about(entry, of: kind)
      requireExportable(entry, kind)
    }
  }
  return true
}

private func parse(_ bytes: [UInt8]) -> DefinitionFile? {
  try? DefinitionFile(InputText(bytes, named: "fuzz"), in: "/nonexistent", as: nil)
}

private func validFields(of file: DefinitionFile) -> JSONObject? {
  guard let files = try? AppliedFiles([file], readsSecrets: false), (try? files.check()) != nil else { return nil }
  return files.fields
}

/// What `export` prints for a stored entry must define the same again.
private func requireExportable(_ entry: JSONObject, _ kind: DefinitionKind) {
  guard let stored = kind.definition(of: entry), var exported = stored.objectValue,
    let name = entry["name"]?.stringValue,
    let section = FileSection.lists.first(where: { $0.key == kind.list })?.value
  else { preconditionFailure("a valid entry has no definition: \(entry)") }
  exported["name"] = .string(name)
  var file: JSONObject = ["name": "fuzz"]
  file[kind.list] = .object(JSONObject(members: [(name, .object(ShortForm.of(exported, kind, section)))]))
  let text = YAMLWriter.text(of: file)
  let reread = parse(Array(text.utf8)).flatMap(validFields)?[kind.list]?[0]?.objectValue.flatMap(kind.definition)
  precondition(reread?.isSpelling(of: stored) == true, "\(stored) was exported as\n\(text)")
}
