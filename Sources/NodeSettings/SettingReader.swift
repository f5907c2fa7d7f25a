import Terminal

/// Reads one object of the configuration key by key. Each key is named once, with its kind and its default; from that
/// come the value, every error with its path, the schema, and the list that `config show` prints.
struct SettingReader {
  let node: SettingNode
  /// Where the object is, e.g. `runners[0]`.
  let path: SettingPath
  /// The path with `[]` for list indexes and `*` for user-defined names.
  let pattern: String
  let findings: ConfigurationFindings
  /// The keys asked for so far; `finish` reports all others.
  private var knownKeys: [String] = []

  init(_ node: SettingNode, path: SettingPath = .root, pattern: String = "", findings: ConfigurationFindings) {
    self.node = node
    self.path = path
    self.pattern = pattern
    self.findings = findings
    if case .object = node.value { return }
    findings.problem("\(path)", "expected an object, got \(node.typeName)", node.source)
  }

  /// Whether any layer set a key of this object.
  var isPresent: Bool {
    if case .object(let members) = node.value { return members.contains { !$0.node.isNull } }
    return true
  }

  /// Whether any layer set this key.
  func has(_ key: String) -> Bool { node[key]?.isNull == false }

  /// The value of a key, or its default when it is absent or wrong.
  mutating func value<T>(_ key: String, _ kind: SettingKind<T>, default fallback: T) -> T {
    let value = read(key, kind)
    findings.recordEffective(path + key, kind.show(value ?? fallback), node[key]?.source ?? .builtIn)
    return value ?? fallback
  }

  /// Sets an option from a key. The option's current value is the default.
  mutating func fill<T>(_ option: inout T, _ key: String, _ kind: SettingKind<T>) {
    option = value(key, kind, default: option)
  }

  /// Sets a duration from a key, rounded to milliseconds. The option's current value is the default.
  mutating func fill(_ option: inout Duration, _ key: String, seconds range: ClosedRange<Double>) {
    let seconds = value(key, .seconds(range), default: option / .seconds(1))
    option = .milliseconds(Int64((seconds * 1000).rounded()))
  }

  /// The value of a key that may be absent.
  mutating func optional<T>(_ key: String, _ kind: SettingKind<T>) -> T? {
    let value = read(key, kind)
    findings.recordEffective(path + key, value.map(kind.show) ?? .null, node[key]?.source ?? .builtIn)
    return value
  }

  /// The value of a required key. If it is absent or invalid, reports the problem and returns `nil`.
  mutating func required<T>(_ key: String, _ kind: SettingKind<T>) -> T? {
    if node[key] == nil, case .object = node.value {
      findings.problem("\(path)", "missing required key \"\(key)\": \(kind.expected)", node.source)
    }
    return optional(key, kind)
  }

  /// Reports that the key `given` is set without the key `missing`.
  func report(missing: String, neededBy given: String) {
    findings.problem("\(path)", "\"\(given)\" also requires \"\(missing)\"", node.source)
  }

  /// Reads a nested object, which is empty when absent, and reports the keys that `body` did not read.
  mutating func section<T>(_ key: String, _ body: (inout SettingReader) -> T) -> T {
    knownKeys.append(key)
    var reader = SettingReader(node[key] ?? .empty, path: path + key, pattern: join(pattern, key), findings: findings)
    defer { reader.finish() }
    return body(&reader)
  }

  /// Returns a reader for each object in the list at `key`. `what` completes "a list of …" in error messages.
  mutating func elements(_ key: String, what: String) -> [SettingReader] {
    let node = structure(key, expected: "a list of \(what)", empty: .list([]), schema: { .list([$0]) })
    guard case .list(let elements) = node.value else {
      findings.problem("\(path + key)", "expected a list of \(what), got \(node.typeName)", node.source)
      return []
    }
    return elements.enumerated().map { index, element in
      SettingReader(
        element, path: path + key + index, pattern: "\(join(pattern, key))[]", findings: findings)
    }
  }

  /// Returns a reader for each member of the object at `key`, whose names the user chooses, as in `executors`.
  mutating func entries(_ key: String, what: String) -> [(name: String, reader: SettingReader)] {
    let node = structure(key, expected: "an object of \(what)", empty: .object([]), schema: { .object([("*", $0)]) })
    guard case .object(let members) = node.value else {
      findings.problem("\(path + key)", "expected an object of \(what), got \(node.typeName)", node.source)
      return []
    }
    return members.map { name, member in
      (name, SettingReader(member, path: path + key + name, pattern: "\(join(pattern, key)).*", findings: findings))
    }
  }

  /// Reports every key that was not read as unknown.
  func finish() {
    guard case .object(let members) = node.value else { return }
    for (key, member) in members where !knownKeys.contains(key) {
      // Editors use this key to find a JSON Schema.
      if path == .root, key == "$schema" { continue }
      let hint = didYouMean(key, among: knownKeys) ?? "valid keys: \(knownKeys.joined(separator: ", "))"
      findings.problem("\(path + key)", "unknown key; \(hint)", member.source)
    }
  }

  private mutating func read<T>(_ key: String, _ kind: SettingKind<T>) -> T? {
    knownKeys.append(key)
    findings.recordKnown(join(pattern, key), expected: kind.expected)
    return node[key].flatMap { kind.read($0, "\(path + key)", findings) }
  }

  /// Returns the list or object at `key`, or an empty one if it is absent. An environment variable or a flag supplies
  /// it as JSON text, which is parsed here.
  /// - Parameter schema: builds the list or object around one empty element. A pass that only collects the schema reads
  ///   that instead of the real value, so that it also visits the keys of an element.
  private mutating func structure(
    _ key: String, expected: String, empty: SettingNode.Value, schema: (SettingNode) -> SettingNode.Value
  ) -> SettingNode {
    knownKeys.append(key)
    findings.recordKnown(join(pattern, key), expected: expected)
    if findings.describesSchema { return SettingNode(schema(.empty), source: .builtIn) }
    let node = self.node[key] ?? SettingNode(empty, source: .builtIn)
    switch node.value {
    case .list(let elements) where elements.isEmpty: findings.recordEffective(path + key, [], node.source)
    case .object(let members) where members.isEmpty: findings.recordEffective(path + key, [:], node.source)
    case .text(let text):
      guard let problem = node.syntaxProblem else { return SettingNode.parsedText(text, source: node.source) ?? node }
      findings.problem("\(path + key)", problem, node.source)
      return SettingNode(empty, source: node.source)
    default: break
    }
    return node
  }

  private func join(_ pattern: String, _ key: String) -> String { pattern.isEmpty ? key : "\(pattern).\(key)" }
}
