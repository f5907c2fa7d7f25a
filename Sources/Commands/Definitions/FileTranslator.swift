import ExactText
import JSONRPC
import Supervisor
import Terminal

/// Turns the mappings of a file into the API's objects. It goes by path, so a user's own names are never taken for keys.
struct FileTranslator {
  typealias Place = FileReport.Place

  let types: FieldTypes
  let report: FileReport
  /// What paths are relative to.
  let directory: String

  /// A key that was written, with its field relative to the entry.
  private struct Setting {
    let key: FileKey
    let field: String
    let value: YAMLValue
    let place: Place

    /// Whether it adds to what another key sets, and so comes after it.
    var isAddition: Bool {
      key.shape == .retries || key.shape == .envFile || field.hasSuffix("unique.for") || field.hasPrefix("check.")
    }
  }

  /// - Parameter path: the entry's path in the API's parameters; empty for a whole file.
  func object(_ members: [YAMLValue.Member], _ section: FileSection, path: String, at place: Place) -> JSONObject {
    report.note(path, at: place)
    let settings = settings(members, section, at: place)
    var object = JSONObject()
    var written: [String: Place] = [:]
    for setting in settings.filter({ !$0.isAddition }) + settings.filter(\.isAddition) {
      let fields = translate(setting, path: path)
      for (field, value) in fields {
        let steps = field.split(separator: ".").map(String.init)[...]
        let isImplied = setting.key.shape == .retries && field.hasSuffix("retry_on")
        if object.value(at: steps) == nil {
          object.set(value, at: steps)
          written[field] = setting.place
          if !isImplied { report.note(Self.join(path, field), at: setting.place) }
        } else if setting.key.shape == .envFile {
          // The variables that are written in the entry itself win.
          guard let own = object.value(at: steps)?.objectValue, let read = value.objectValue else { continue }
          object.set(.object(JSONObject(members: read.members.filter { own[$0.key] == nil } + own.members)), at: steps)
        } else if !isImplied {
          let other = written[field].map { " \($0.path)" } ?? " another key"
          report.add(setting.place, ": conflicts with\(other); keep one of them")
        }
      }
    }
    return object
  }

  /// Reads a list of named mappings, or a mapping from names to mappings.
  /// - Parameter path: returns an entry's path in the API's parameters.
  func entries(
    _ value: YAMLValue, _ section: FileSection, at place: Place, path: (_ index: Int, _ name: String) -> String
  )
    -> [(name: String?, fields: JSONObject)]
  {
    var found: [(name: String?, value: YAMLValue, place: Place)] = value.members.map {
      ($0.key, $0.value, Place(path: "\(place.path).\($0.key)", line: $0.line))
    }
    for (index, element) in value.elements.enumerated() {
      let name = element["name"].flatMap { types.isOmitted($0, field: "name") ? nil : $0.text }
      found.append(
        (name, element, Place(path: "\(place.path)[\(index)]", line: element.members.first?.line ?? place.line)))
    }
    if value.text != nil {
      report.add(place, ": expected a mapping from names to settings, or a list of mappings with names")
    }
    var entries: [(name: String?, fields: JSONObject)] = []
    for (name, entry, place) in found {
      let isBare = !value.members.isEmpty && types.isOmitted(entry, field: "")
      guard isBare || (entry.text == nil && entry.elements.isEmpty) else {
        let example = section["command"] == nil ? "" : ", such as {command: ./program}"
        report.add(place, ": expected a mapping\(value.members.isEmpty ? " with a name" : example)")
        continue
      }
      let isNamed = entry["name"].map { $0.text?.isExactly(name ?? "") == true }
      if isNamed == false, name != nil { report.add(place, ": its name differs from its key; remove the name") }
      // The error about `steps` says what to do instead.
      if entry["steps"] != nil, section["steps"] == nil { report.dismiss("\(place.path).command") }
      let own = path(entries.count, name ?? "")
      let members = entry.members.filter { name == nil || !$0.key.isExactly("name") }
      entries.append((name, object(members, section, path: own, at: place)))
    }
    return entries
  }

  private func settings(
    _ members: [YAMLValue.Member], _ section: FileSection, inside prefix: String = "", at parent: Place
  ) -> [Setting] {
    members.flatMap { member -> [Setting] in
      let place = Place(path: Self.join(parent.path, member.key), line: member.line)
      var found = section[member.key]
      if types.isOmitted(member.value, field: found.map(Self.lastName) ?? member.key) { return [] }
      if found == nil {
        let (message, likely) = section.explain(member.key)
        report.add(place, ": \(message)")
        // With the likely key in its place, the entry has no further errors for lacking it.
        found = likely.flatMap { key in members.contains { section[$0.key]?.field == key.field } ? nil : key }
      }
      guard let key = found else { return [] }
      guard key.shape == .job, case .mapping(let inner) = member.value else {
        return [Setting(key: key, field: prefix + key.field, value: member.value, place: place)]
      }
      let job = Setting(key: key, field: "job", value: .mapping([]), place: place)
      return [job] + settings(inner, section["cron"] == nil ? .templateJob : .scheduledJob, inside: "job.", at: place)
    }
    .sorted { $0.field == "job" && $1.field != "job" }
  }

  /// Returns the fields that a setting stands for; none if its value is wrong.
  private func translate(_ setting: Setting, path: String) -> [(field: String, value: JSON)] {
    if setting.key.shape == .steps { return [(setting.field, steps(setting, path: Self.join(path, setting.field)))] }
    if setting.key.shape == .code, setting.value.elements.isEmpty {
      let fields = object(setting.value.members, .code, path: Self.join(path, setting.field), at: setting.place)
      return [(setting.field, setting.value.text.map { ["from": .string($0)] } ?? .object(fields))]
    }
    if setting.key.shape == .install, case .mapping(let members) = setting.value {
      return [
        (setting.field, .object(object(members, .install, path: Self.join(path, setting.field), at: setting.place)))
      ]
    }
    if report.hasTags,
      let (path, remark) = UnevaluatedText.fault(
        in: setting.value, of: setting.key, field: Self.lastName(of: setting.key))
    {
      report.add(Place(path: setting.place.path + path, line: setting.place.line), remark)
    }
    do throws(CommandFailure) {
      let value = try convert(setting.value, for: setting.key)
      guard setting.key.shape == .retries else { return [(setting.field, value)] }
      let prefix = setting.field.dropLast("retries".count)
      return (value.objectValue?.members ?? []).map { ("\(prefix)\($0.key)", $0.value) }
    } catch {
      // The parsers of flags begin an error with the flag's name.
      let isNamed = error.message.hasPrefix("--") || error.message.hasPrefix("\(Self.lastName(of: setting.key)):")
      report.add(setting.place, isNamed ? String(error.message.drop { $0 != ":" }) : ": \(error.message)")
      return []
    }
  }

  private func steps(_ setting: Setting, path: String) -> JSON {
    var steps = JSONObject()
    let all = entries(setting.value, .step, at: setting.place, path: { "\(path).\($1)" })
    if setting.value.members.isEmpty { report.note(list: path) }
    for (name, given) in all {
      var fields = given
      let field = "\(path).\(name ?? "")"
      guard let name, steps[name] == nil else {
        report.add(field, name == nil ? ": a step in a list needs a name" : ": an earlier step has this name")
        continue
      }
      // The catalog stops at the first invalid name.
      do throws(InvalidDefinition) {
        _ = try JobGraph.steps(.object(JSONObject(members: [(name, ["payload": "x"])])))
      } catch {
        report.add(field, ": \(error.message)")
        report.dismiss(setting.place.path)
      }
      if fields["payload"] == nil, fields["file"] == nil {
        report.add(field, ": expected a mapping with either command or file")
        fields["payload"] = ""
      }
      steps[name] = .object(fields)
    }
    return .object(steps)
  }

  /// Converts the forms that flags take. Any other is left for the catalog to take or refuse.
  private func convert(_ value: YAMLValue, for key: FileKey) throws(CommandFailure) -> JSON {
    let field = key.field == "check.timeout" ? "" : Self.lastName(of: key)
    let words = value.elements.compactMap(\.text)
    let isListOfText = !words.isEmpty && words.count == value.elements.count
    switch (key.shape, value.text) {
    case (.command, nil) where isListOfText: return .string(words.map(shellWord).joined(separator: " "))
    case (.pairs, let text) where text != nil || isListOfText: return try Self.pairs(text.map { [$0] } ?? words)
    case (.pairs, nil) where field == "resources" && value.members.contains { !$0.value.members.isEmpty }:
      throw .usage("expected amounts without a further level, such as {cpus: 0.5, memory: 128MiB}")
    case (.sources, let text) where (text ?? words.first)?.utf8.contains(UInt8(ascii: "=")) == true:
      return try Self.pairs(text.map { [$0] } ?? words)
    case (.envFile, let text) where text != nil || isListOfText: return try variables(in: text.map { [$0] } ?? words)
    case (.envFile, _): throw .usage("expected a path, or a list of paths")
    case (.install, _): throw .usage("expected a mapping such as {files: [requirements.txt], command: COMMAND}")
    case (.list, _?): return types.json(.list([value]), field: field)
    case (.commas, let text?):
      return types.json(.list(FlagValue.list(text).map { .scalar($0, isPlain: false) }), field: field)
    case (.backoff, _?): return ["seconds": types.json(value, field: "seconds")]
    case (.limit, let text?): return try FlagValue.limit(text)
    case (.rate, let text?):
      guard let rate = FlagValue.rate(text) else {
        throw .usage("expected \(StartRate.expectation), got \(quoted(text))")
      }
      return rate
    case (.unique, let text?): return ["key": .string(text)]
    case (.check, let text?): return ["command": .string(text)]
    case (.secretFile, let text?): return .string("file:\(text)")
    case (.time, let text?) where TimeText.absolute(text) == nil:
      return .string("\(try FlagValue.time(field, text).time)")
    case (.retries, let text):
      let range = 0..<JobOptions.attempts.upperBound
      guard let count = text.flatMap({ Int($0) }), range.contains(count) else {
        throw .usage("expected a number from 0 to \(range.upperBound - 1)")
      }
      return .object(RetryFlags.fields(retries: count))
    default: return types.json(value, field: field)
    }
  }

  /// A later file wins.
  private func variables(in files: [String]) throws(CommandFailure) -> JSON {
    var variables = JSONObject()
    for file in files {
      let path = file.hasPrefix("/") ? file : "\(directory)/\(file)"
      variables = variables.overridden(by: try EnvFile.read(path))
      report.envFiles.append(path)
    }
    return .object(variables)
  }

  /// A value may be a secret, so no error quotes it.
  private static func pairs(_ texts: [String]) throws(CommandFailure) -> JSON {
    var object = JSONObject()
    for text in texts {
      guard let (name, value) = (try? JobFlags.variables([text], over: [:]))?.members.first else {
        throw .usage("expected a mapping, or NAME=VALUE once or in a list")
      }
      guard object[name] == nil else { throw .usage("\(quoted(name)) is given twice") }
      object[name] = value
    }
    return .object(object)
  }

  private static func lastName(of key: FileKey) -> String { String(key.field.split(separator: ".").last ?? "") }

  static func join(_ path: String, _ name: String) -> String { path.isEmpty ? name : "\(path).\(name)" }
}
