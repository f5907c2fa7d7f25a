import ExactText
import JSONRPC
import JobModel
import Terminal

/// The type of a setting: how to describe, parse and display its values. A kind validates one value in isolation;
/// `ConfigurationChecks` validates combinations of settings.
struct SettingKind<Value: Sendable>: Sendable {
  /// Completes "expected …".
  let expected: String
  /// Whether values must not be shown, neither in errors nor by `config show`.
  var isSecret = false
  /// Parses a value; if it is invalid, reports the problem at `path` and returns `nil`.
  let read: @Sendable (SettingNode, _ path: String, ConfigurationFindings) -> Value?
  /// The value as `config show` prints it.
  let show: @Sendable (Value) -> JSON

  /// A kind that reports every invalid value as "expected …, got …".
  static func simple(
    _ expected: String, show: @escaping @Sendable (Value) -> JSON,
    parse: @escaping @Sendable (SettingNode) -> Value?
  ) -> SettingKind {
    SettingKind(
      expected: expected,
      read: { node, path, findings in
        if let value = parse(node) { return value }
        findings.problem(path, "expected \(expected), got \(node.shown)", node.source)
        return nil
      }, show: show)
  }
}

extension SettingNode {
  /// A JSON string from the file, or the text of a variable or flag.
  var asString: String? {
    switch value {
    case .string(let string), .text(let string): string
    default: nil
    }
  }

  var asInt: Int? {
    switch value {
    case .int(let int): Int(int)
    case .double(let double): Int(exactly: double)
    case .text(let text), .string(let text): Int(trimmed(text))
    default: nil
    }
  }

  var asDouble: Double? {
    switch value {
    case .int(let int): Double(int)
    case .double(let double): double
    case .text(let text), .string(let text): Double(trimmed(text))
    default: nil
    }
  }

  var asSeconds: Double? { asDouble ?? asString.flatMap(DurationText.seconds) }

  var asBool: Bool? {
    switch value {
    case .bool(let bool): bool
    case .text("true"): true
    case .text("false"): false
    default: nil
    }
  }
}

extension SettingKind<String> {
  /// A string that satisfies `isValid`; by default, any non-empty one.
  static func string(
    _ expected: String = "a non-empty string", where isValid: @escaping @Sendable (String) -> Bool = { !$0.isEmpty }
  ) -> SettingKind {
    simple(expected, show: { .string($0) }, parse: { node in node.asString.flatMap { isValid($0) ? $0 : nil } })
  }

  /// A string without control characters, such as the name of the cluster or of a zone. Its size in bytes is bounded
  /// because it may be sent in every gossip packet.
  static func label(_ bytes: ClosedRange<Int>) -> SettingKind {
    string("a string of \(bytes.lowerBound) to \(bytes.upperBound) bytes without control characters") { text in
      bytes.contains(text.utf8.count) && text.utf8.allSatisfy { $0 >= 0x20 && $0 != 0x7F }
    }
  }

  /// An argument of a command, which may be empty.
  static let argument = string("a string") { _ in true }
}

extension SettingKind<Int> {
  static func int(_ range: ClosedRange<Int>) -> SettingKind {
    let expected =
      range.upperBound == .max
      ? "a whole number of at least \(range.lowerBound)"
      : "a whole number from \(range.lowerBound) to \(range.upperBound)"
    return simple(expected, show: { .int(Int64($0)) }, parse: { $0.asInt.flatMap { range.contains($0) ? $0 : nil } })
  }

  /// A size: a whole number of bytes, or text with a unit.
  static func bytes(_ range: ClosedRange<Int>) -> SettingKind {
    simple(
      "\(int(range).expected) (bytes, or a size such as \"64MiB\")", show: { .int(Int64($0)) },
      parse: { node in
        // A fraction without a unit is a mistake.
        let sized = node.asDouble == nil ? node.asString.flatMap { SizeText.bytes(trimmed($0)) } : nil
        let bytes = node.asInt ?? sized.flatMap { Int(exactly: $0.rounded(.down)) }
        return bytes.flatMap { range.contains($0) ? $0 : nil }
      })
  }

  /// A duration that must be a whole number of seconds.
  static func wholeSeconds(_ range: ClosedRange<Int>) -> SettingKind {
    simple(
      "\(int(range).expected) (seconds, or a duration such as \"5m\")", show: { .int(Int64($0)) },
      parse: { node in
        let seconds = node.asInt ?? node.asSeconds.flatMap { Int(exactly: $0) }
        return seconds.flatMap { range.contains($0) ? $0 : nil }
      })
  }
}

extension SettingKind<Bool> {
  static let bool = simple("true or false", show: { .bool($0) }, parse: { $0.asBool })
}

extension SettingKind<Double> {
  /// A number, whole or not.
  static func number(_ range: ClosedRange<Double>) -> SettingKind {
    bounded(range, unit: "") { $0.asDouble }
  }

  /// A duration: a number of seconds, or text such as "1h".
  static func seconds(_ range: ClosedRange<Double>) -> SettingKind {
    bounded(range, unit: " (seconds, or a duration such as \"5m\")") { $0.asSeconds }
  }

  /// A duration: a number of days, or text such as "2w".
  static func days(_ range: ClosedRange<Double>) -> SettingKind {
    bounded(range, unit: " (days, or a duration such as \"12h\")") { node in
      node.asDouble ?? node.asSeconds.map { $0 / 86_400 }
    }
  }

  private static func bounded(
    _ range: ClosedRange<Double>, unit: String, _ parse: @escaping @Sendable (SettingNode) -> Double?
  ) -> SettingKind {
    let show: @Sendable (Double) -> JSON = { Int64(exactly: $0).map(JSON.int) ?? .double($0) }
    return simple(
      "a number from \(show(range.lowerBound).text) to \(show(range.upperBound).text)\(unit)", show: show,
      parse: { node in parse(node).flatMap { range.contains($0) ? $0 : nil } })
  }
}

extension SettingKind<HostPort> {
  /// An address to listen on: numeric or `localhost`; port 0 is any free one.
  static let listenAddress = simple(
    "an address of this machine as IP:PORT, such as \"127.0.0.1:8082\" or \"[::]:8082\"", show: { .string("\($0)") },
    parse: { node in node.asString.flatMap(HostPort.init).flatMap { $0.isNumericOrLocalhost ? $0 : nil } })

  /// An address of another node, or how others reach this one.
  static let peerAddress = simple(
    "an address as HOST:PORT, such as \"10.0.0.1:7946\"", show: { .string("\($0)") },
    parse: { node in node.asString.flatMap(HostPort.init).flatMap { $0.port == 0 ? nil : $0 } })
}

extension SettingKind where Value: Name {
  /// A validated domain type that conforms to `Name`, such as `RunnerName`.
  static var name: SettingKind {
    SettingKind(
      expected: "a name of 1 to \(Value.maximumBytes) bytes",
      read: { node, path, findings in
        guard let string = node.asString else {
          findings.problem(path, "expected a name (a string), got \(node.shown)", node.source)
          return nil
        }
        if string.first == " " || string.last == " " {
          findings.warning(path, "the spaces around \(quoted(string)) are part of the name", node.source)
        }
        do throws(InvalidName) { return try Value(string) } catch {
          findings.problem(path, "\(error.reason), got \(quoted(string))", node.source)
          return nil
        }
      }, show: { .string($0.rawValue) })
  }
}

extension SettingKind where Value: CaseIterable & RawRepresentable, Value.RawValue == String {
  /// One of a few words.
  static var word: SettingKind { word(Array(Value.allCases)) { $0.rawValue } }
}

extension SettingKind {
  /// One of a few words, each with its value.
  static func word(_ cases: [Value], _ spell: @escaping @Sendable (Value) -> String) -> SettingKind {
    let words = cases.map(spell)
    let expected = words.dropLast().map { "\"\($0)\"" }.joined(separator: ", ") + " or \"\(words.last ?? "")\""
    return SettingKind(
      expected: expected,
      read: { node, path, findings in
        if let string = node.asString, let index = words.firstIndex(of: string) { return cases[index] }
        let hint = node.asString.flatMap { didYouMean($0, among: words) }.map { "; \($0)" } ?? ""
        findings.problem(path, "expected \(expected), got \(node.shown)\(hint)", node.source)
        return nil
      }, show: { .string(spell($0)) })
  }

  /// A list. In the environment and in flags its elements are separated by commas, or it is written as JSON.
  /// - Parameter what: completes "a list of …" in error messages.
  static func list<Element>(of kind: SettingKind<Element>, atLeast minimum: Int = 0, what: String) -> SettingKind
  where Value == [Element] {
    let expected = minimum > 0 ? "a non-empty list of \(what)" : "a list of \(what)"
    return SettingKind(
      expected: expected, isSecret: kind.isSecret,
      read: { node, path, findings in
        var node = node
        if let problem = node.syntaxProblem {
          findings.problem(path, problem, node.source)
          return nil
        }
        if case .text(let text) = node.value {
          // In the contents of a key file, a comma must not turn part of a comment into a key.
          let isKeyFile = kind.isSecret && text.contains("#") && trimmed(text).contains(where: \.isNewline)
          let pieces = isKeyFile ? [text[...]] : text.split(separator: ",")
          let parts = pieces.map { SettingNode(.text(trimmed($0)), source: node.source) }
          node = SettingNode.parsedText(text, source: node.source) ?? SettingNode(.list(parts), source: node.source)
        }
        guard case .list(let elements) = node.value, elements.count >= minimum else {
          let got = kind.isSecret ? node.typeName : node.shown
          findings.problem(path, "expected \(expected), got \(got)", node.source)
          return nil
        }
        let values = elements.enumerated().map { kind.read($1, "\(path)[\($0)]", findings) }
        return values.contains { $0 == nil } ? nil : values.compactMap { $0 }
      }, show: { .array($0.map(kind.show)) })
  }
}

extension SettingKind<SecretReference> {
  /// A literal secret, `env:NAME` or `file:PATH`.
  static let secret = SettingKind(
    expected: "a secret (the literal, \"env:NAME\" or \"file:PATH\")", isSecret: true,
    read: { node, path, findings in
      guard let string = node.asString else {
        findings.problem(path, "expected a secret as a string, got \(node.typeName)", node.source)
        return nil
      }
      let reference = SecretReference(string)
      switch reference {
      case .literal(let secret) where secret.reveal().isEmpty: findings.problem(path, "must not be empty", node.source)
      case .environment(""): findings.problem(path, "expected a variable's name after env:", node.source)
      case .file(""): findings.problem(path, "expected a path after file:", node.source)
      default: return reference
      }
      return nil
    }, show: { .string("\($0)") })
}

extension SettingKind<RetryCondition> {
  /// An outcome after which a job is retried.
  static let retryCondition = simple(
    "\"failed\", \"timeout\", \"signal\" or an exit status from 1 to 255",
    show: { condition in
      if case .exitStatus(let status) = condition { .int(Int64(status)) } else { .string(condition.text) }
    },
    parse: { node in
      let text = node.asString ?? node.asInt.map { "\($0)" }
      guard let condition = text.flatMap(RetryCondition.init(text:)), condition != .exitStatus(0) else { return nil }
      return condition
    })
}
