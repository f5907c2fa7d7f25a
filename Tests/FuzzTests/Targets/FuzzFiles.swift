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
  fields["webhooks"]?.arrayValue?.compactMap(\.objectValue).forEach(requireExportable(webhook:))
  return true
}

private func parse(_ bytes: [UInt8]) -> DefinitionFile? {
  // Its path is opened while the file is parsed.
  if ["env_file", "env-file"].contains(where: { bytes.contains($0.utf8) }) { return nil }
  return try? DefinitionFile(InputText(bytes, named: "fuzz"), in: "/nonexistent", as: nil)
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
  let (text, reread) = printAndRead(ShortForm.of(exported, kind, section), named: name, kind)
  precondition(reread.flatMap(kind.definition)?.isSpelling(of: stored) == true, "\(stored) was exported as\n\(text)")
}

/// Its credentials become references, so only its settings can be compared.
private func requireExportable(webhook entry: JSONObject) {
  guard let hook = try? StoredWebhook(Params(entry)) else { preconditionFailure("a valid entry is refused: \(entry)") }
  var variables: [String] = []
  let (text, reread) = printAndRead(
    ExportCommand.webhook(hook.exported, adding: &variables), named: hook.name, .webhook)
  let settings = reread.flatMap { try? StoredWebhook(Params($0)) }.map { JSON.object($0.settings) }
  precondition(settings?.isSpelling(of: .object(hook.settings)) == true, "\(hook.settings) was exported as\n\(text)")
}

private func printAndRead(_ entry: JSONObject, named name: String, _ kind: DefinitionKind) -> (String, JSONObject?) {
  var file: JSONObject = ["name": "fuzz"]
  file[kind.list] = .object(JSONObject(members: [(name, .object(entry))]))
  let text = YAMLWriter.text(of: file)
  return (text, parse(Array(text.utf8)).flatMap(validFields)?[kind.list]?[0]?.objectValue)
}

func readVariables(_ bytes: [UInt8]) -> Bool { (try? EnvFile.variables(in: InputText(bytes, named: "fuzz"))) != nil }
