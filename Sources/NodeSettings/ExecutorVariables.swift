import JSONRPC
import JobModel
import Terminal

extension SettingKind<[VariableName: SecretReference]> {
  /// An executor's `env`. The values may be secret and are never shown.
  static let variables = SettingKind(
    expected: "an object of variables and their values", isSecret: true,
    read: { node, path, findings in
      guard case .object(let members) = node.value else {
        findings.problem(path, "expected an object of variables and their values, got \(node.typeName)", node.source)
        return nil
      }
      var variables: [VariableName: SecretReference] = [:]
      for (name, member) in members {
        guard let variable = try? VariableName(name) else {
          findings.problem(
            path, "invalid variable name \(quoted(name)): expected \(VariableName.expectation)", member.source)
          continue
        }
        variables[variable] = SecretReference(variable: member, at: "\(path).\(name)", findings)
      }
      return variables
    },
    show: { variables in
      let sorted = variables.sorted { $0.key < $1.key }
      return .object(JSONObject(members: sorted.map { ($0.key.rawValue, $0.value.shownAsVariable) }))
    })
}

extension SecretReference {
  /// Reads a variable's value. A string is always literal, because `file:` also begins URLs.
  fileprivate init?(variable node: SettingNode, at path: String, _ findings: ConfigurationFindings) {
    var (form, value) = ("value", node)
    if case .object(let members) = node.value, members.count == 1 { (form, value) = (members[0].key, members[0].node) }
    switch (form, value.asString) {
    case (_, let text?) where text.utf8.contains(0):
      findings.problem(path, "must not contain a NUL character", node.source)
      return nil
    case ("value", let text?): self = .literal(Secret(text))
    case ("file", let text?) where !text.isEmpty: self = .file(text)
    case ("env", let text?) where !text.isEmpty: self = .environment(text)
    default:
      let forms = #"a string, {"file": PATH}, {"env": NAME} or {"value": TEXT}"#
      findings.problem(path, "expected \(forms), got \(node.typeName)", node.source)
      return nil
    }
    guard let text = node.asString, !text.hasPrefix("file://") else { return }
    for (form, argument) in [("file", "PATH"), ("env", "NAME")] where text.hasPrefix("\(form):") {
      findings.warning(
        path,
        #"jobs get this "\#(form):" text literally; write {"\#(form)": \#(argument)} to read a secret, "#
          + #"or {"value": TEXT} to keep the text"#, node.source)
    }
  }

  fileprivate var shownAsVariable: JSON {
    switch self {
    case .literal: "***"
    case .environment(let name): ["env": .string(name)]
    case .file(let path): ["file": .string(path)]
    }
  }
}
