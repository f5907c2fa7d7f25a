import Terminal

/// Recognizes valid YAML that does not mean what its author wrote, as when an entry without a value counts as omitted.
enum YAMLMistake {
  /// Explains a key that has no colon, as in `{cpus: 1,5}`.
  /// - Parameters:
  ///   - previous: the entry before it, if its value is unquoted text.
  ///   - parent: the key of the mapping.
  static func warning(aboutLone key: String, after previous: (key: String, text: String)?, in parent: String?)
    -> String?
  {
    // The key may be the rest of a secret, so it is not quoted.
    if let previous, !previous.text.isEmpty {
      let isNumber = (previous.text + key).allSatisfy(\.isNumber)
      return
        "the value of \(quoted(previous.key)) ends at the comma, and what follows is read as a key without a value; "
        + (isNumber ? "write a decimal point, or quote the value" : "quote the value")
    }
    // A parameter's name may stand alone.
    return parent == "params" ? nil : "the key \(quoted(key)) has no value; write KEY: VALUE, with the space"
  }

  /// CI tools run each item of such a list as a command. An item that is an option shows that it is not meant so, as
  /// does a `command` that begins with a program's bare name.
  static func warning(aboutBlockList items: [YAMLValue], of key: String?) -> String? {
    guard let key, FileSection.step[key]?.shape == .command, items.count > 1,
      items.allSatisfy({ $0.text?.hasPrefix("-") == false }),
      key == "run" || items[0].text?.utf8.contains(where: " /".utf8.contains) == true
    else { return nil }
    return "\(key) is one command, whose arguments are the further items of the list; for several commands, write "
      + "\(key): | with one on each line, and strict: true; for one, write [PROGRAM, ARGUMENT]"
  }

  /// Explains an entry whose value means something else in a shell.
  static func warning(about key: String, unquoted text: String?, in parent: String?) -> String? {
    guard key == "directory", text == "~",
      !["env", "env_vars", "params"].contains(parent)
    else { return nil }
    return "directory is omitted, because ~ means null in YAML; write an absolute path"
  }
}
