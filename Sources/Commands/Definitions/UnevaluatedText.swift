import Supervisor

/// Finds `$(…)` and `${{ … }}` where other tools would evaluate them, and a job would get them as they are.
///
/// A file must tag such text with `!!str`, and `export` does.
enum UnevaluatedText {
  /// The keys whose values no shell sees, although they look as if one did.
  static let dataKeys: Set = ["env", "env_vars", "params", "array"]

  /// Returns the first offending value, by its path below the key.
  /// - Parameter field: the last name of the key's field.
  static func fault(in value: YAMLValue, of key: FileKey, field: String) -> (path: String, remark: String)? {
    // A script may print such text, and a description may mention it.
    let isScript = key.shape == .command || key.shape == .check
    if field == "description" { return nil }
    func search(_ value: YAMLValue, at path: String, depth: Int) -> (path: String, remark: String)? {
      if case .scalar(let text, _) = value {
        return remark(about: text, isData: dataKeys.contains(field), isScript: isScript).map { (path, $0) }
      }
      for element in value.elements {
        if let found = search(element, at: path, depth: depth + 1) { return found }
      }
      for member in value.members {
        // Of a parameter's declaration, only these reach a job.
        if field == "params", depth == 1, member.key != "default", member.key != "choices" { continue }
        if let found = search(member.value, at: "\(path).\(member.key)", depth: depth + 1) { return found }
      }
      return nil
    }
    return search(value, at: "", depth: 0)
  }

  /// Whether a file would be refused with this text, unless it is tagged.
  static func needsTag(_ text: String, isData: Bool) -> Bool {
    remark(about: text, isData: isData, isScript: false) != nil
  }

  /// A value may be a secret, so it is not quoted.
  private static func remark(about text: String, isData: Bool, isScript: Bool) -> String? {
    guard let found = ForeignExpression(in: text, countsCommands: isData), !isScript || found.namesWorkflowContext
    else {
      return nil
    }
    return ": \(found.explanation); to pass the text itself, write !!str before it"
  }
}
