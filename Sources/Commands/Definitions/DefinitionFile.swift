import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// A YAML file of runners, schedules or steps. The field decides a scalar's type, so `no` and `010` remain text.
struct DefinitionFile {
  let name: String
  private(set) var fields = JSONObject()
  /// The steps, runners and templates of the file.
  private let definedNames: Set<String>

  /// The numeric fields, besides those that end in `seconds`.
  private static let numbers = JobField.names(of: .number).union([
    "concurrency", "starts", "factor", "jitter", "for", "count",
  ])
  private static let switches = JobField.names(of: .flag).union(["allow_private", "worker"])
  private static let booleans = ["true": true, "yes": true, "on": true, "false": false, "no": false, "off": false]
  /// The fields whose keys are the user's names, and whose values may be any text.
  private static let namings = JobField.names(of: .names).union(["steps", "params", "env"]).subtracting(["resources"])

  /// - Parameter keys: the valid top-level keys. Those that begin with `x-` may hold anchors, and are dropped.
  init(_ path: String, keys: [String]) throws(CommandFailure) {
    let input = try InputText(path)
    do throws(CommandFailure) { self = try DefinitionFile(input, keys: keys) } catch {
      var failure = error
      failure.hints = Self.pasteMarks(in: input) + failure.hints
      throw failure
    }
  }

  private init(_ input: InputText, keys: [String]) throws(CommandFailure) {
    let (document, warnings) = try YAMLParser.parse(input.text, name: input.name)
    for warning in warnings { StandardStreams.error("warning: \(warning)\n") }
    guard case .mapping(let members) = document else {
      throw .usage("\(input.name): expected a mapping with the keys \(keys.joined(separator: ", "))")
    }
    name = input.name
    let templates = document["templates"]?.elements ?? []
    let named = (document["runners"]?.elements ?? []) + templates
    let steps: [String] = ([document] + templates).flatMap { $0["steps"]?.members.map(\.key) ?? [] }
    definedNames = Set(named.compactMap { $0["name"]?.text }).union(steps)
    fields = object(members.filter { !$0.key.hasPrefix("x-") })
    do throws(InvalidDefinition) { try InvalidDefinition.refuseKeys(of: fields, otherThan: keys) } catch {
      throw problem(error.path, error.message)
    }
    let zeros = Self.zeroTimeouts(in: .object(fields), at: "")
    if let first = zeros.first {
      let others = zeros.count > 1 ? " and \(zeros.count - 1) more" : ""
      StandardStreams.error("note: \(name): \(first.dropFirst())\(others): \(TimeoutText.zeroNotice)\n")
    }
  }

  /// Returns the paths of the jobs' timeouts that are 0. A variable or a parameter of that name is never a number.
  private static func zeroTimeouts(in value: JSON, at path: String) -> [String] {
    switch value {
    case .array(let elements): elements.enumerated().flatMap { zeroTimeouts(in: $1, at: "\(path)[\($0)]") }
    case .object(let object): object.members.flatMap { zeroTimeouts(in: $0.value, at: "\(path).\($0.key)") }
    default: value.doubleValue == 0 && path.hasSuffix(".timeout") && !path.hasPrefix(".services") ? [path] : []
    }
  }

  /// Reads the payloads that are given as `file`.
  mutating func resolvePayloads(in directory: String) throws(CommandFailure) {
    fields = try PayloadReferences(file: self, directory: directory).resolved()
  }

  /// Copies the top-level defaults of each template into its job or steps.
  mutating func resolveTemplates() throws(CommandFailure) {
    guard var entries = fields["templates"]?.arrayValue else { return }
    for index in entries.indices {
      guard let entry = entries[index].objectValue else { continue }
      entries[index] = .object(try StepDefaults.resolve(template: entry, at: "templates[\(index)].", in: self))
    }
    fields["templates"] = .array(entries)
  }

  /// Reads the variables and files that the webhooks refer to.
  mutating func resolveWebhooks(in directory: String) throws(CommandFailure) {
    guard var entries = fields["webhooks"]?.arrayValue else { return }
    for index in entries.indices {
      guard let entry = entries[index].objectValue else { continue }
      let resolved = try WebhookEntry.resolve(entry, in: directory) { problem("webhooks[\(index)].\($0)", $1) }
      entries[index] = .object(resolved)
    }
    fields["webhooks"] = .array(entries)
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

  func problem(_ path: String, _ message: String) -> CommandFailure { .usage("\(name): \(path): \(message)") }

  /// A field without a value counts as omitted. A name and a payload are always text, even `null`.
  private func isOmitted(_ key: String, _ value: YAMLValue) -> Bool {
    guard case .scalar(let text, true) = value, YAMLValue.nulls.contains(text) else { return false }
    let isReference = ["runner", "template", "after", "input_from"].contains(key) && definedNames.contains(text)
    return text.isEmpty || !(key == "name" || key == "payload" || isReference)
  }

  private func object(_ members: [(key: String, value: YAMLValue)]) -> JSONObject {
    JSONObject(members: members.filter { !isOmitted($0.key, $0.value) }.map { ($0.key, json($0.value, field: $0.key)) })
  }

  private func json(_ value: YAMLValue, field: String) -> JSON {
    switch value {
    case .scalar(let text, _):
      if Self.switches.contains(field), let isOn = Self.booleans[text.lowercased()] { return .bool(isOn) }
      guard Self.numbers.contains(field) || field.hasSuffix("seconds") else { return .string(text) }
      if let whole = Int64(text) { return .int(whole) }
      if let number = Double(text), number.isFinite { return .double(number) }
      // The API takes a job's timeout only as a number.
      if field == "timeout", let seconds = TimeoutText.seconds(text) { return .double(seconds) }
      if field == "default_timeout_seconds", TimeoutText.isNone(text) { return .int(0) }
      return .string(text)
    case .list(let elements): return .array(elements.map { json($0, field: field) })
    case .mapping(let members):
      if field == "check", let timeout = value["timeout"]?.text, TimeoutText.isNone(timeout) {
        // A service's check has no such value, and the node's error should name what was written.
        var check = object(members)
        check["timeout"] = .string(timeout)
        return .object(check)
      }
      guard Self.namings.contains(field) else { return .object(object(members)) }
      return .object(JSONObject(members: members.map { ($0.key, json($0.value, field: "")) }))
    }
  }
}
