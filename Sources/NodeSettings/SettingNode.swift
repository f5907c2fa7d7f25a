import ExactText
import JSONRPC
import Terminal

/// An unvalidated configuration value and its source. All layers merge into one tree of these, so that an error can
/// name the layer that caused it. "Node" here means a node of that tree, not of the cluster.
struct SettingNode: Sendable {
  enum Value: Sendable {
    case object([(key: String, node: SettingNode)])
    case list([SettingNode])
    case string(String)
    case int(Int64)
    case double(Double)
    case bool(Bool)
    case null
    /// Untyped text from the environment or a flag, which each `SettingKind` parses in its own way.
    case text(String)
  }

  var value: Value
  var source: SettingSource

  /// An object that no layer has set.
  static let empty = SettingNode(Value.object([]), source: .builtIn)

  init(_ value: Value, source: SettingSource) {
    self.value = value
    self.source = source
  }

  init(_ json: JSON, source: SettingSource) {
    self.source = source
    switch json {
    case .object(let members): value = .object(members.members.map { ($0.key, SettingNode($0.value, source: source)) })
    case .array(let elements): value = .list(elements.map { SettingNode($0, source: source) })
    case .string(let string): value = .string(string)
    case .int(let int): value = .int(int)
    case .double(let double): value = .double(double)
    case .bool(let bool): value = .bool(bool)
    case .null: value = .null
    }
  }

  /// Parses the text of a variable or flag if it is a JSON array or object.
  static func parsedText(_ text: String, source: SettingSource) -> SettingNode? {
    guard let first = trimmed(text).first, first == "[" || first == "{" else { return nil }
    guard let json = try? ConfigurationText.parse(text) else { return nil }
    return SettingNode(json, source: source)
  }

  /// Why the text of a variable or flag, which begins like JSON, is not valid. `[::1]:80` does not begin like JSON.
  var syntaxProblem: String? {
    guard case .text(let text) = value else { return nil }
    let start = String(text.filter { !$0.isWhitespace }.prefix(2))
    guard ["[\"", "['", "[{", "{\"", "{'"].contains(start) else { return nil }
    do throws(JSONParseError) { _ = try ConfigurationText.parse(text) } catch { return "not valid JSON: \(error)" }
    return nil
  }

  var isNull: Bool { if case .null = value { true } else { false } }

  /// The member of an object; `null` counts as absent.
  subscript(key: String) -> SettingNode? {
    guard case .object(let members) = value else { return nil }
    guard let node = members.first(where: { $0.key == key })?.node, !node.isNull else { return nil }
    return node
  }

  /// Sets a value from a higher layer at a key path, creating intermediate objects.
  mutating func put(_ node: SettingNode, at keys: ArraySlice<String>) {
    guard let key = keys.first else {
      self = node
      return
    }
    var members: [(key: String, node: SettingNode)] = []
    if case .object(let present) = value { members = present }
    if let index = members.firstIndex(where: { $0.key == key }) {
      members[index].node.put(node, at: keys.dropFirst())
    } else {
      var child = SettingNode(.object([]), source: node.source)
      child.put(node, at: keys.dropFirst())
      members.append((key, child))
    }
    value = .object(members)
  }

  /// The value as an error message shows it; long ones are cut.
  var shown: String {
    switch value {
    case .object: "an object"
    case .list(let elements): elements.isEmpty ? "an empty list" : "a list"
    case .string(let string), .text(let string): quoted(string)
    case .int(let int): "\(int)"
    case .double(let double): "\(double)"
    case .bool(let bool): "\(bool)"
    case .null: "null"
    }
  }

  /// The value's JSON type, for errors that must not show the value itself.
  var typeName: String {
    switch value {
    case .object: "an object"
    case .list: "a list"
    case .string, .text: "a string"
    case .int, .double: "a number"
    case .bool: "a boolean"
    case .null: "null"
    }
  }
}
