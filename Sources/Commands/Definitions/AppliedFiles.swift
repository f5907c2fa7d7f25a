import ExactText
import JSONRPC
import Supervisor
import Terminal

/// The files of one `apply`, merged into the parameters of one call.
struct AppliedFiles {
  private(set) var fields = JSONObject()
  /// The secrets of webhooks that were not read, by their places in the files.
  private(set) var unreadSecrets: [String] = []
  /// The directories with runners' code. `fields` lacks their ids until `setCode`.
  private(set) var codeSources: [CodeSource] = []
  /// The files from which webhooks take their secrets.
  private(set) var secretFiles: [String] = []
  private var files: [DefinitionFile] = []
  /// The file and position of each entry, by its position in `fields`, such as `runners[3]`.
  private var origins: [String: (report: FileReport, path: String)] = [:]

  /// - Throws: all errors of the files, if any of them keeps the call from being built.
  init(_ given: [DefinitionFile], readsSecrets: Bool = true) throws(CommandFailure) {
    for var file in given {
      let (original, scripts) = (file, PayloadReferences(report: file.report, directory: file.directory))
      file.changeEntries(of: "webhooks") { entry, path in
        secretFiles += WebhookEntry.secretFiles(of: entry, in: original.directory)
        if !readsSecrets {
          unreadSecrets += WebhookEntry.references(in: entry).map { original.report.place(of: "\(path).\($0)").path }
        }
        return WebhookEntry.resolve(entry, at: path, of: original, readsSecrets: readsSecrets)
      }
      for list in ["templates", "schedules", "services"] { file.changeEntries(of: list, scripts.resolved) }
      file.changeEntries(of: "templates") { StepDefaults.resolve(template: $0, at: $1, original.report) }
      file.changeEntries(of: "runners") { given, path in
        var entry = given
        guard let source = CodeSource(takingFrom: &entry, at: path, of: original) else { return entry }
        if let known = codeSources.first(where: { $0.runner.isExactly(source.runner) }) {
          if !known.isSame(as: source) {
            original.report.add("\(path).code", ": differs from that of an earlier entry")
          }
        } else {
          codeSources.append(source)
        }
        return entry
      }
      files.append(file)
    }
    let named = files.filter { $0.fields["name"] != nil }
    for other in named where other.fields["name"] != named[0].fields["name"] {
      other.report.add("name", ": differs from that of \(named[0].name); use one name, or apply the files separately")
    }
    fields["name"] = named.first?.fields["name"]
    origins["name"] = (named.first ?? files.first).map { ($0.report, "name") }
    if named.isEmpty {
      files.first?.report.add(
        "name", ": is required; add a line such as \"name: shop\", under which the cluster records the entries")
    }
    for kind in DefinitionKind.all {
      if kind.isSingle { merge(single: kind.list) } else { merge(kind.list) }
    }
    if !files.allSatisfy(\.report.isEmpty) { _ = try check() }
  }

  /// The files themselves, and their files of variables.
  var paths: [String] { files.compactMap(\.path) + files.flatMap(\.report.envFiles) }
  /// The directory whose commit is deployed.
  var origin: String? { codeSources.first?.directory ?? files.first { $0.path != nil }?.directory }
  private var runners: [JSON] { fields["runners"]?.elements ?? [] }
  var hasCode: Bool { runners.contains { $0["code"] != nil } }
  func hasCode(of runner: JSON?) -> Bool { runners.contains { $0["name"] == runner && $0["code"] != nil } }

  /// Whether it has services, or variables that restart them.
  var hasPrograms: Bool {
    fields["services"] != nil || runners.contains { runner in RunnerVariables.fields.contains { runner[$0] != nil } }
  }

  /// Throws the errors that the files' reports have collected.
  func requireValid() throws(CommandFailure) { try FileReport.requireValid(files.map(\.report)) }

  mutating func setCode(_ id: String, links: [ExactText: String], of runner: String) {
    let entries = (fields["runners"]?.elements ?? []).map { entry -> JSON in
      guard entry["name"] == .string(runner), var object = entry.objectValue else { return entry }
      object.set(.string(id), at: ["code", "id"])
      for (path, text) in links.sorted(by: { $0.key < $1.key }) {
        object.set(.string(text), at: ["code", "links", path.rawValue])
      }
      return .object(object)
    }
    fields["runners"] = .array(entries)
  }

  private mutating func merge(single key: String) {
    let giving = files.filter { $0.fields[key] != nil }
    guard let first = giving.first else { return }
    for other in giving where other.fields[key] != first.fields[key] {
      other.report.add(key, ": is defined differently in \(first.name)")
    }
    fields[key] = first.fields[key]
    origins[key] = (first.report, key)
  }

  /// Files may repeat each other's entries, but not contradict them.
  private mutating func merge(_ list: String) {
    var merged: [JSON] = []
    var earlier: [JSON: (entry: JSON, file: String)] = [:]
    for file in files {
      let entries = file.fields[list]?.elements ?? []
      if !entries.isEmpty { origins[list] = (file.report, list) }
      for (index, entry) in entries.enumerated() {
        if let name = entry["name"], let known = earlier[name] {
          if known.entry != entry {
            file.report.add("\(list)[\(index)]", ": \(name.text) is defined differently in \(known.file)")
          }
          continue
        }
        origins["\(list)[\(merged.count)]"] = (file.report, "\(list)[\(index)]")
        merged.append(entry)
      }
      for entry in entries { if let name = entry["name"] { earlier[name] = (entry, file.name) } }
    }
    if !merged.isEmpty { fields[list] = .array(merged) }
  }

  /// Checks the definitions without a node, and throws all errors of the files.
  ///
  /// A real `apply` calls it only after another error. The node has the last word, since it may know more time zones.
  /// - Parameter refusal: what a node has objected to.
  func check(after refusal: OfflineCheck.Fault? = nil) throws(CommandFailure) -> OfflineCheck {
    let check = OfflineCheck(applying: fields)
    for fault in (refusal.map { [$0] } ?? []) + check.faults {
      let (report, path) = origin(of: fault.field)
      report.add(path, fault.remark)
    }
    try requireValid()
    return check
  }

  /// Finds the settings that will not have their apparent effect. Unlike a node, it knows the local files and time zone.
  /// - Parameters:
  ///   - node: is asked for the runners that the files do not define, and for secrets.
  ///   - isWanted: selects an entry by its kind and name.
  func warnings(on node: NodeConnection?, where isWanted: (_ noun: String, _ name: JSON?) -> Bool) async -> [String] {
    let runners = (fields["runners"]?.elements ?? []).map { (ExactText($0[cell: "name"]), $0.objectValue ?? [:]) }
    let directories = Set(files.map(\.directory))
    let given = Dictionary(runners) { $1 }
    let isLocalFile = { (path: String) in directories.contains { LocalFileHint.isFile("\($0)/\(path)") } }
    return await SettingWarnings.find(.fields, on: node, runners: given, isLocalFile: isLocalFile) { finder in
      DefinitionKind.all.flatMap { kind in
        (fields[kind.list]?.elements ?? []).enumerated().filter { isWanted(kind.noun, $1["name"]) }.flatMap {
          index, entry in
          let (report, path) = origin(of: "\(kind.list)[\(index)]")
          let replaced = ImpliedRetries(report: report, path: path).warnings(about: Self.jobs(in: entry), finder)
          return report.unanswered(finder.about(entry.objectValue ?? [:], of: kind))
            + replaced.map { "\(kind.noun) \(entry[cell: "name"]): \($0)" }
        }
      }
    }
  }

  /// Leaves out those of a node's warnings that the files have answered.
  func unanswered(_ warnings: [String]) -> [String] {
    (files.first { !$0.report.hasTags } ?? files[0]).report.unanswered(warnings)
  }

  /// Returns the job or the steps of a schedule or template, each with its runner.
  static func jobs(in entry: JSON) -> [(path: String, fields: JSONObject)] {
    let steps = entry["steps"]?.objectValue?.members.map { ("steps.\($0.key)", $0.value) } ?? []
    let runner: JSONObject = ["runner": entry["runner"] ?? .string(RunnerName.fallback.rawValue)]
    return (entry["job"].map { [("job", $0)] } ?? steps).map { ($0, runner.overridden(by: $1.objectValue ?? [:])) }
  }

  /// Says where the files first use a runner or a template, which a node has not found.
  func use(of noun: String, named name: JSON) -> String? {
    for list in ["templates", "schedules", "services"] {
      for (index, entry) in (fields[list]?.elements ?? []).enumerated() {
        let steps = entry["steps"]?.objectValue?.members.map { ("steps.\($0.key).", JSON?.some($0.value)) } ?? []
        guard let (prefix, _) = ([("", entry), ("job.", entry["job"])] + steps).first(where: { $0.1?[noun] == name })
        else { continue }
        let (report, path) = origin(of: "\(list)[\(index)].\(prefix)\(noun)")
        return report.describe(path, ": define it under \(noun)s, or correct the name")
      }
    }
    return nil
  }

  private func origin(of field: String) -> (report: FileReport, path: String) {
    let path = field.trimmingPrefix("params.")
    let entry = String(path.prefix { $0 != "." })
    guard let origin = origins[entry] else { return (files[0].report, String(path)) }
    return (origin.report, "\(origin.path)\(path.dropFirst(entry.count))")
  }
}
