import JSONRPC
import Supervisor

/// Gives YAML's scalars their types. The API's field decides, so `no` and `010` remain text.
struct FieldTypes {
  /// The steps, runners and templates of the file.
  private let definedNames: Set<String>

  /// The numeric fields, besides those that end in `seconds`.
  private static let numbers = JobField.names(of: .number).union([
    "concurrency", "starts", "factor", "jitter", "for", "count", "retries", "max",
  ])
  private static let switches = JobField.names(of: .flag).union(["allow_private", "worker", "sequential", "failover"])
  private static let booleans = ["true": true, "yes": true, "on": true, "false": false, "no": false, "off": false]
  /// The fields whose keys are the user's names, and whose values may be any text.
  private static let namings = JobField.names(of: .names).union(["params"]).subtracting(["resources"])

  init(of document: YAMLValue) {
    func entries(_ value: YAMLValue?) -> [(name: String?, value: YAMLValue)] {
      (value?.elements ?? []).map { ($0["name"]?.text, $0) } + (value?.members ?? []).map { ($0.key, $0.value) }
    }
    let templates = entries(document["templates"])
    let steps = ([document] + templates.map(\.value)).flatMap { entries($0["steps"]) }
    definedNames = Set((entries(document["runners"]) + templates + steps).compactMap(\.name))
  }

  static func isBoolean(_ text: String) -> Bool { text.utf8.count <= 5 && booleans[text.lowercased()] != nil }

  /// A field without a value counts as omitted. A name and a payload are always text, even `null`.
  func isOmitted(_ value: YAMLValue, field: String) -> Bool {
    guard case .scalar(let text, true) = value, YAMLValue.nulls.contains(text) else { return false }
    let isReference = ["runner", "template", "after", "input_from"].contains(field) && definedNames.contains(text)
    return text.isEmpty || !(field == "name" || field == "payload" || isReference)
  }

  func json(_ value: YAMLValue, field: String) -> JSON {
    switch value {
    case .scalar(let text, _), .literal(let text):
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
      if Self.namings.contains(field) {
        return .object(JSONObject(members: members.map { ($0.key, json($0.value, field: "")) }))
      }
      let given = members.filter { !isOmitted($0.value, field: $0.key) }
      var object = JSONObject(members: given.map { ($0.key, json($0.value, field: $0.key)) })
      // A service's check has no such value, and the node's error should name what was written.
      if field == "check", let timeout = value["timeout"]?.text, TimeoutText.isNone(timeout) {
        object["timeout"] = .string(timeout)
      }
      return .object(object)
    }
  }
}
