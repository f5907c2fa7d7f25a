import ExactText
import JSONRPC
import JobModel

/// Finds all the mistakes in definitions that show without a cluster.
///
/// The parsers stop at their first error. So the field at fault is removed or replaced, and the entry is parsed again.
package struct OfflineCheck {
  /// A field's path, and the rest of the sentence about it.
  package typealias Fault = (field: String, remark: String)

  typealias Entry = (kind: DefinitionKind, path: String, value: any Definition)

  package internal(set) var faults: [Fault] = []
  /// What the definitions refer to, but do not contain.
  package private(set) var foreignRunners: Set<RunnerName> = []
  package private(set) var foreignTemplates: Set<TemplateName> = []
  package internal(set) var warnings: [String] = []

  private static let maximumFaultsPerEntry = 30
  /// Valid values for the fields that an entry cannot lack.
  private static let standIns: JSONObject = [
    "name": "x", "payload": "x", "cron": "@daily", "every_seconds": 60, "from": "a@b", "to": ["a@b"],
    "job": ["payload": "x"],
  ]

  /// - Parameter fields: the parameters of `config.apply`.
  package init(applying fields: JSONObject) {
    do throws(JSONRPCError) { let _: ApplyRequest.Owner = try Params(fields).name("name") } catch { note(error) }
    var valid: [Entry] = []
    for kind in DefinitionKind.all {
      let entries = kind.isSingle ? fields[kind.list].map { [$0] } : fields[kind.list]?.arrayValue
      let limit = min(kind.limit, ApplyRequest.maximumEntries)
      if let entries, entries.count > limit {
        faults.append((kind.list, ": at most \(limit) are allowed, got \(entries.count)"))
      }
      var names: Set<ExactText> = []
      for (index, entry) in (entries ?? []).enumerated() {
        let path = kind.isSingle ? kind.list : "\(kind.list)[\(index)]"
        if let name = entry["name"]?.stringValue, !names.insert(ExactText(name)).inserted {
          faults.append(("\(path).name", ": an earlier entry has this name"))
        }
        let count = faults.count
        let value = parse(entry.objectValue ?? [:], at: path) { try kind.parse($0, Timestamp.now.milliseconds / 1000) }
        if let value, faults.count == count { valid.append((kind, path, value)) }
      }
    }
    checkReferences(among: valid, fields)
    checkRunners(among: valid)
  }

  /// - Parameter steps: the field `steps` of a pipeline.
  package init(steps: JSON?) {
    var pipeline = JSONObject()
    pipeline["steps"] = steps
    let parsed = parse(pipeline, at: "") { params in try JobGraph.steps(params.optional("steps")) }
    for step in parsed ?? [] where !step.isCondition { add(job: step.fields, at: "steps.\(step.name)") }
  }

  /// - Parameter job: any of the fields of a job.
  package init(job: JSONObject, at path: String) { add(job: job, at: path) }

  private mutating func add(job: JSONObject, at path: String) {
    let required: JSONObject = ["id": "x", "runner": "x", "payload": "x"]
    _ = parse(job, at: path) {
      try Params(required.overridden(by: $0.object).withJobDefaults(caller: nil), path: path).asJob()
    }
  }

  private mutating func checkReferences(among valid: [Entry], _ fields: JSONObject) {
    func names(in list: String) -> [String] { fields[list]?.arrayValue?.compactMap { $0["name"]?.stringValue } ?? [] }
    let templates = Dictionary(valid.compactMap { $0.value as? Template }.map { ($0.name, $0) }) { $1 }
    for (_, path, value) in valid {
      if case .cron(let cron, _)? = (value as? Schedule)?.timing, let warning = cron.warning {
        warnings.append("schedule \(value.key.rawValue): \(warning)")
      }
      guard let scheduled = (value as? Schedule)?.template else {
        foreignRunners.formUnion(value.runners)
        continue
      }
      foreignTemplates.insert(scheduled.name)
      if let template = templates[scheduled.name], let problem = scheduled.problem(with: template) {
        faults.append(("\(path).template", ": \(problem)"))
      }
    }
    foreignRunners.subtract(names(in: "runners").map { RunnerName(trusted: $0) })
    foreignTemplates.subtract(names(in: "templates").map { TemplateName(trusted: $0) })
  }

  /// Returns the entry as parsed once its faults are repaired; `nil` if one cannot be.
  private mutating func parse<Value>(_ entry: JSONObject, at path: String, by parser: (Params) throws -> Value)
    -> Value?
  {
    var entry = entry
    var seen: Set<ExactText> = []
    while seen.count < Self.maximumFaultsPerEntry {
      do { return try parser(Params(entry, path: path)) } catch {
        let fault = Self.fault(error, at: path)
        guard seen.insert(ExactText(fault.field)).inserted else { return nil }
        faults.append(fault)
        let below = Array(fault.field.utf8.dropFirst(path.isEmpty ? 0 : path.utf8.count + 1))
        guard let repaired = Self.repairing(below[...], in: entry, parent: "") else { return nil }
        entry = repaired
      }
    }
    return nil
  }

  private mutating func note(_ error: any Error) { faults.append(Self.fault(error, at: "")) }

  private static func fault(_ error: any Error, at path: String) -> Fault {
    if let invalid = error as? InvalidDefinition { return (invalid.path, ": \(invalid.message)") }
    guard let refusal = error as? JSONRPCError else { return (path, ": \(error)") }
    return refusal.fault ?? (path, ": \(refusal.message)")
  }

  /// Returns an object without the field at fault, or with a stand-in for it; `nil` if the path names no field.
  private static func repairing(_ path: ArraySlice<UInt8>, in object: JSONObject, parent: String) -> JSONObject? {
    let matches = object.keys.filter { key in
      path.starts(with: key.utf8) && path.dropFirst(key.utf8.count).first.map(".[".utf8.contains) != false
    }
    let key = matches.max { $0.utf8.count < $1.utf8.count } ?? String(decoding: path, as: UTF8.self)
    let rest = path.dropFirst(key.utf8.count + 1)
    let hasFields = parent == "steps" || parent == "" && ["job", "steps", "params", "code"].contains(key)
    var repaired = object
    if hasFields, !rest.isEmpty, let inner = object[key]?.objectValue.flatMap({ repairing(rest, in: $0, parent: key) })
    {
      repaired[key] = .object(inner)
    } else if key.isExactly("url") {
      repaired[key] = object["to"] == nil ? "https://x" : "smtp://x"
    } else {
      repaired[key] = parent == "params" ? .none : standIns[parent == "steps" ? "job" : key]
    }
    return repaired == object ? nil : repaired
  }
}
