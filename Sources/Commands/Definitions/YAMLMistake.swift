import Terminal

/// Valid YAML that does not mean what its author wrote, as when an entry without a value counts as omitted.
enum YAMLMistake {
  /// The file is refused.
  case certain(String)
  /// The file gets a warning.
  case possible(String)

  /// Explains a key that has no colon, as in `{cpus: 1,5}`.
  /// - Parameters:
  ///   - previous: the entry before it, if its value is unquoted text.
  ///   - parent: the key of the mapping.
  static func about(loneKey key: String, after previous: (key: String, text: String)?, in parent: String?)
    -> YAMLMistake?
  {
    // The key may be the rest of a secret, so it is not quoted.
    if let previous, !YAMLValue.nulls.contains(previous.text) {
      let isNumber = (previous.text + key).allSatisfy(\.isNumber)
      return .certain(
        "the value of \(quoted(previous.key)) ends at the comma, and what follows is read as a key without a value; "
          + (isNumber ? "write a decimal point, or quote the value" : "quote the value"))
    }
    let text = "the key \(quoted(key)) has no value; write KEY: VALUE, with the space"
    if key.utf8.contains(where: ":=".utf8.contains) { return .certain(text) }
    // A parameter's name may stand alone.
    return parent == "params" ? nil : .possible(text)
  }

  /// CI tools run each item of such a list as a command, whereas here the first is the program.
  /// - Parameter isBlock: whether each item has its own line, as in those tools.
  static func about(list values: [YAMLValue], isBlock: Bool, of key: String?) -> YAMLMistake? {
    let items = values.compactMap(\.text)
    guard let key, (FileSection.step[key] ?? FileSection.code[key])?.shape == .command, items.count == values.count,
      let program = items.first
    else { return nil }
    let text =
      "\(key) is one command, and a list is its program and arguments, here the program \(quoted(program)); for "
      + "several commands, write \(key): | with one on each line; for one, write [PROGRAM, ARGUMENT]"
    let isPath = program.hasPrefix("/") || program.hasPrefix("./")
    if program.utf8.contains(UInt8(ascii: " ")), isBlock || !isPath { return .certain(text) }
    // An option shows that the items are arguments.
    guard isBlock, items.count > 1, !items.contains(where: { $0.hasPrefix("-") }) else { return nil }
    if key == "run" || items.contains(where: { $0.hasPrefix("\(program) ") })
      || items.allSatisfy({ $0.prefix { $0 != " " }.hasSuffix(".sh") })
    {
      return .certain(text)
    }
    return program.utf8.contains(UInt8(ascii: "/")) ? .possible(text) : nil
  }

  /// Explains an entry whose value means something else in a shell.
  static func about(key: String, unquoted text: String?, in parent: String?) -> YAMLMistake? {
    guard key == "directory", text == "~",
      !["env", "env_vars", "params"].contains(parent)
    else { return nil }
    return .possible("directory is omitted, because ~ means null in YAML; write an absolute path")
  }
}
