import ExactText
import JSONRPC
import Supervisor
import Terminal

/// Tells on standard error what an update has changed, so that a mistake is seen and can be undone.
struct UpdateReport {
  /// Such as "schedule backup".
  private let subject: String

  /// Mappings whose values may be secret, and what the report calls them.
  private static let variables: JSONObject = ["env_vars": "env", "secret_env": "secret_env", "params": "params"]
  /// Fields of which only the name is shown.
  private static let credentials = ["url", "signing_secret", "ca", "key", "value"]

  init(_ subject: String) { self.subject = subject }

  /// Prints the fields that differ, and warns if a file will revert them.
  /// - Parameters:
  ///   - before: `nil` if it could not be read, which leaves nothing to report.
  ///   - fields: those that are settings, if the responses also have state.
  func print(from before: JSON?, to after: JSON?, fields: [String]? = nil) {
    guard let before, let after else { return }
    let keys = fields ?? Self.keys(before, after).filter { $0 != "owner" }
    let lines = keys.flatMap { Self.lines($0, before[$0], after[$0]) }
    if lines.isEmpty { return StandardStreams.error("\(subject.printable()): nothing changed\n") }
    StandardStreams.error("changed \(subject.printable()):\n" + lines.map { "  \($0.printable())\n" }.joined())
    warnIfOwned(before, undoing: "reverts edits made here")
  }

  /// - Parameter definition: as it was before it was deleted or changed.
  func warnIfOwned(_ definition: JSON?, undoing: String = "brings it back") {
    let start = "warning: \(subject.printable()):"
    if let owner = definition?["owner"]?.stringValue?.printable() {
      StandardStreams.error(
        "\(start) Applied from the file named “\(owner)”. Applying it again \(undoing).\n")
    } else if definition?["source"] == "config" {
      StandardStreams.error("\(start) Defined in the configuration. The next node start \(undoing).\n")
    }
  }

  private static func keys(_ before: JSON?, _ after: JSON?) -> [String] {
    (before?.objectValue?.keys ?? []) + (after?.objectValue?.keys ?? []).filter { before?[$0] == nil }
  }

  private static func lines(_ field: String, _ before: JSON?, _ after: JSON?, within path: String = "") -> [String] {
    let (old, new) = (value(before, of: field), value(after, of: field))
    if old == new { return [] }
    if let name = variables[field]?.stringValue {
      return keys(old, new).filter { old?[$0] != new?[$0] }.map { "\(name).\($0): \(verb(old?[$0], new?[$0]))" }
    }
    if path.isEmpty, credentials.contains(field) { return ["\(field): \(verb(old, new))"] }
    if field == "job" { return keys(old, new).flatMap { lines($0, old?[$0], new?[$0]) } }
    let name = path + (field == "payload" ? "command" : field)
    if field.hasSuffix("resources") {
      let texts = [old, new].map { $0.map(ResourceFlags.text) ?? "not set" }
      return ["\(name): \(texts[0]) -> \(texts[1])"]
    }
    if old?.objectValue != nil, new?.objectValue != nil {
      return keys(old, new).flatMap { lines($0, old?[$0], new?[$0], within: name + ".") }
    }
    let (oldText, newText) = (old?.stringValue ?? "", new?.stringValue ?? "")
    if oldText.utf8.contains(0x0A) || newText.utf8.contains(0x0A) {
      return ["\(name):"] + LineDifference.lines(from: oldText, to: newText).map { "  \($0)" }
    }
    return ["\(name): \(text(old)) -> \(text(new))"]
  }

  /// Gives each value one form: `nil` for all that mean "not set", and whole numbers without a fraction.
  private static func value(_ json: JSON?, of field: String) -> JSON? {
    guard let json, !json.isNull, json.objectValue?.isEmpty != true else { return .none }
    guard let number = json.integerValue else { return json }
    return field == "timeout" && number == 0 ? Optional.none : JSON.int(number)
  }

  private static func verb(_ old: JSON?, _ new: JSON?) -> String {
    old?.isNull != false ? "added" : new?.isNull != false ? "removed" : "replaced"
  }

  /// Text is quoted so that it can be pasted into the command that restores it.
  private static func text(_ value: JSON?) -> String {
    value.map { $0.stringValue.map(shellWord) ?? $0.text } ?? "not set"
  }
}
