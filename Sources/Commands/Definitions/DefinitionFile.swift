import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// A YAML file for `apply`, or a pipeline, in the API's terms. Its errors collect in `report`.
struct DefinitionFile {
  enum Kind { case definitions, pipeline }

  let report: FileReport
  let kind: Kind
  /// What its paths are relative to.
  let directory: String
  /// Where it was read from; `nil` for standard input.
  private(set) var path: String?
  var fields = JSONObject()

  var name: String { report.name }

  /// - Parameter kind: `nil` decides by whether the file has `steps`.
  /// - Throws: if the file cannot be read, or is not YAML.
  init(_ path: String, as kind: Kind?) throws(CommandFailure) {
    let full = path.hasPrefix("/") ? path : "\(DataDirectory.workingDirectory)/\(path)"
    try self.init(InputText(path), in: String(full[..<(full.lastIndex(of: "/") ?? full.startIndex)]), as: kind)
    if path != "-" { self.path = full }
  }

  init(_ input: InputText, in directory: String, as kind: Kind?) throws(CommandFailure) {
    self.directory = directory
    report = FileReport(name: input.name)
    let document: YAMLValue
    do throws(CommandFailure) { document = try Self.parse(input) } catch {
      throw .usage(error.message, hints: Self.pasteMarks(in: input) + error.hints)
    }
    report.hasTags = (try? JSON.parse(Array(input.text.utf8))) == nil
    self.kind = kind ?? (document["steps"] == nil ? .definitions : .pipeline)
    // Such keys may hold anchors, or name the schema for an editor.
    let members = document.members.filter { !$0.key.hasPrefix("x-") && $0.key != "$schema" }
    let translator = FileTranslator(types: FieldTypes(of: document), report: report, directory: directory)
    if self.kind == .pipeline {
      fields = translator.object(members, .pipeline, path: "", at: .init(path: "", line: nil))
    } else {
      read(members, with: translator)
    }
    if input.text.utf8.contains(where: { $0 == 0xA0 || $0 == UInt8(ascii: "`") }) {
      report.hints = Self.pasteMarks(in: input)
    }
    noteZeroTimeouts()
  }

  private static func parse(_ input: InputText) throws(CommandFailure) -> YAMLValue {
    let (document, warnings) = try YAMLParser.parse(input.text, name: input.name)
    for warning in warnings { StandardStreams.error("warning: \(warning)\n") }
    guard case .mapping = document else {
      throw .usage(
        "\(input.name): expected a mapping with keys such as name, schedules and services, or steps for a pipeline")
    }
    if let (format, advice) = ForeignFormats.recognise(document) {
      throw .usage("\(input.name) looks like \(format), whose keys differ", hints: advice)
    }
    return document
  }

  private mutating func read(_ members: [YAMLValue.Member], with translator: FileTranslator) {
    for member in members where !translator.types.isOmitted(member.value, field: member.key) {
      let place = FileReport.Place(path: member.key, line: member.line)
      var key = FileSection.definitions[member.key]
      if key == nil {
        let (message, likely) = FileSection.definitions.explain(member.key)
        report.add(place, ": \(message)")
        key = likely
      }
      guard let list = key?.field else { continue }
      guard fields[list] == nil else {
        report.add(place, ": conflicts with \(report.place(of: list).path); keep one of them")
        continue
      }
      report.note(list, at: place)
      guard let section = FileSection.lists.first(where: { $0.key == list })?.value else {
        fields[list] = translator.types.json(member.value, field: list)
        continue
      }
      if list == DefinitionKind.runnerDefaults.list {
        if case .mapping = member.value {} else { report.add(place, ": expected a mapping") }
        fields[list] = .object(translator.object(member.value.members, section, path: list, at: place))
        continue
      }
      let entries = translator.entries(member.value, section, at: place) { index, _ in "\(list)[\(index)]" }
      fields[list] = .array(
        entries.enumerated().map { completed($1.fields, named: $1.name, in: list, path: "\(list)[\($0)]") })
    }
  }

  /// Adds an entry's name, and lets errors about a missing command use that word.
  private func completed(_ given: JSONObject, named name: String?, in list: String, path: String) -> JSON {
    var entry = JSONObject(members: (name.map { [("name", JSON.string($0))] } ?? []) + given.members)
    if list == "schedules", entry["template"] == nil, entry["job"] == nil { entry["job"] = .object([:]) }
    let job = list == "schedules" ? entry["job"] : list == "services" ? .object(entry) : .none
    if let job, job["payload"] == nil, job["file"] == nil {
      let place = report.place(of: path)
      report.note(
        "\(path)\(list == "schedules" ? ".job" : "").payload",
        at: .init(path: "\(place.path).command", line: place.line))
    }
    return .object(entry)
  }

  private func noteZeroTimeouts() {
    let zeros = Self.zeroTimeouts(in: .object(fields), at: "")
    guard let first = zeros.first else { return }
    let others = zeros.count > 1 ? " and \(zeros.count - 1) more" : ""
    let path = report.place(of: String(first.dropFirst())).path
    StandardStreams.error("note: \(name): \(path)\(others): \(TimeoutText.zeroNotice)\n")
  }

  /// Returns the paths of the jobs' timeouts that are 0. A variable or a parameter of that name is never a number.
  private static func zeroTimeouts(in value: JSON, at path: String) -> [String] {
    switch value {
    case .array(let elements): elements.enumerated().flatMap { zeroTimeouts(in: $1, at: "\(path)[\($0)]") }
    case .object(let object): object.members.flatMap { zeroTimeouts(in: $0.value, at: "\(path).\($0.key)") }
    default: value.doubleValue == 0 && path.hasSuffix(".timeout") && !path.hasPrefix(".services") ? [path] : []
    }
  }

  /// Replaces each entry of a list. `change` gets the entry's path.
  mutating func changeEntries(of list: String, _ change: (JSONObject, String) -> JSONObject) {
    guard let entries = fields[list]?.arrayValue else { return }
    fields[list] = .array(entries.enumerated().map { .object(change($1.objectValue ?? [:], "\(list)[\($0)]")) })
  }

  /// Points out what copying from a web page leaves behind, which the parser's errors do not name.
  private static func pasteMarks(in input: InputText) -> [String] {
    let lines = input.lines
    let fence = lines.first { $0.text.hasPrefix("```") }
    let space = lines.first { $0.text.contains("\u{A0}") }
    return [
      fence.map { "line \($0.number) is a Markdown fence; remove it" },
      space.map { "line \($0.number) has a no-break space (U+00A0), which YAML does not treat as a space" },
    ].compactMap(\.self)
  }
}
