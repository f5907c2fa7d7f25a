import ArgumentParser
import Terminal

/// Explains a command line that the parser has refused.
///
/// The parser reports only its first error, which is often a consequence: it takes the value of an unknown option
/// for an argument. So this reads the words again.
struct UsageMistake {
  private let invocation: Invocation
  private let parameters: [Parameter]
  // Indexes in `invocation.rest`.
  /// The arguments before the first unknown option.
  private var arguments: [Int] = []
  /// The known long options and their values.
  private var longOptions: Set<Int> = []
  private var unknownOptions: [Int] = []
  private var terminator: Int?

  init(_ invocation: Invocation) {
    self.invocation = invocation
    parameters = Parameter.all(of: invocation.isGroup ? ClientOptions.self : invocation.command)
    var remaining = Array(invocation.rest.enumerated())[...]
    while let (index, word) = remaining.popFirst() {
      let name = Self.name(of: word)
      if terminator != nil || !word.hasPrefix("-") || word == "-" {
        if unknownOptions.isEmpty { arguments.append(index) }
      } else if word == "--" {
        terminator = index
      } else if let option = parameters[name: name] ?? combinedOptions(name) {
        var indexes = [index]
        if option.takesValue, name == word, let value = remaining.popFirst() {
          // The parser reports the missing value.
          if value.element.hasPrefix("-"), value.element != "-", !option.takesAnyValue { break }
          indexes.append(value.offset)
        }
        if word.hasPrefix("--") { longOptions.formUnion(indexes) }
      } else {
        unknownOptions.append(index)
      }
    }
  }

  private static func name(of word: String) -> String {
    String(decoding: word.utf8.prefix { $0 != UInt8(ascii: "=") }, as: UTF8.self)
  }

  /// Returns the last option of a word such as `-fr`, if all of its letters are options.
  private func combinedOptions(_ word: String) -> Parameter? {
    guard word.utf8.count <= 4 else { return nil }
    let options = word.dropFirst().map { parameters[name: "-\($0)"] }
    return options.contains { $0 == nil } ? nil : options.last ?? nil
  }

  private var slots: [Parameter] { parameters.filter(\.isArgument) }
  private var hasSurplus: Bool { arguments.count > slots.count && slots.last?.isRepeating != true }
  private var command: String { invocation.path.joined(separator: " ") }

  /// Whether the words after `--` begin where the script belongs.
  var hasScriptAfterTerminator: Bool {
    terminator.map { end in arguments.count { $0 < end } == slots.count - 1 } ?? false
  }

  /// The command line with its first unknown option replaced, if that is an alias.
  var corrected: Invocation? {
    guard let index = unknownOptions.first, !mayBelongToScript else { return nil }
    let word = invocation.rest[index]
    guard let row = row(for: Self.name(of: word)), row.sign == .alias else { return nil }
    let value = String(decoding: word.utf8.drop { $0 != UInt8(ascii: "=") }, as: UTF8.self)
    return invocation.replacing(wordAt: index, by: row.text + value)
  }

  /// After a single word, a long option may be meant for that program, and a short one almost always is.
  private var mayBelongToScript: Bool {
    scriptIndex.map { !invocation.rest[$0].utf8.contains(UInt8(ascii: " ")) } ?? false
  }

  /// - Parameter error: the parser's error, which is reported unless an option is unknown or an argument is surplus.
  func failure(_ error: any Error, ignoresSurplus: Bool = false) -> CommandFailure {
    var failure = unknownOptions.first.map(unknown) ?? (hasSurplus && !ignoresSurplus ? surplus : refusal(error))
    if unknownOptions.isEmpty, hasSurplus, !ignoresSurplus {
      let other = refusal(error)
      if other.message.hasPrefix("The value") { failure.hints += [other.message] + other.hints }
    }
    let synopsis = invocation.isGroup ? "<command> [options]" : parameters.synopsis
    failure.hints += ["usage: \(invocation.name) \(synopsis)", "see `\(invocation.name) -h`"]
    return failure
  }

  private func refusal(_ error: any Error) -> CommandFailure {
    if invocation.isGroup { return .usage("a command is missing") }
    var hints: [String] = []
    if arguments.isEmpty, slots.first?.isRequired == true, ["show", "status", "logs"].contains(invocation.path.last) {
      hints = ["`hero-supervisor \(invocation.path.dropLast().joined(separator: " ")) list` shows all of them"]
    }
    let message = HeroSupervisor.message(for: error)
    // The parser does not say which values an option takes.
    if let option = parameters.first(where: { message.contains("'\($0.names.last ?? "?") <\($0.valueName)>'") }) {
      hints.append("\(option.names.last ?? ""): \(option.help)")
    }
    return .usage(message, hints: hints)
  }

  private func unknown(_ index: Int) -> CommandFailure {
    let name = Self.name(of: invocation.rest[index])
    // Nomad and other Go programs write long options with one dash.
    let long = name.hasPrefix("--") || name.utf8.count == 2 ? name : "-" + name
    let advice = hint(for: name) ?? (parameters[name: long] == nil ? hint(for: long) : nil) ?? typo(long)
    // The word may be the secret's value.
    if advice == nil, command == "secret set" { return surplus }
    var hints = (advice ?? hint(for: "OPTION")).map { [$0] } ?? []
    if invocation.isGroup, hints.isEmpty {
      let isForList = invocation.command.subcommand("list").flatMap { Parameter.all(of: $0)[name: name] } != nil
      hints = ["options follow the command" + (isForList ? ", as in `\(invocation.name) list \(name)`" : "")]
    }
    if mayBelongToScript, !scriptHint.isEmpty {
      hints = (name.hasPrefix("--") ? hints : []) + scriptHint
    } else {
      hints += furtherOptions(than: name)
      // An option's value and two more words.
      if invocation.path.first == "job", invocation.command is any TakesShellCommand.Type, terminator == nil,
        invocation.rest.suffix(3).allSatisfy({ !$0.hasPrefix("-") })
      {
        hints.append("quote a command of several words, or put it after --")
      }
    }
    return .usage("\(command.isEmpty ? invocation.name : command) has no option \(quoted(name))", hints: hints)
  }

  /// Explains the other unknown options that the table has. Any other word may be a value, and so a secret.
  private func furtherOptions(than first: String) -> [String] {
    var seen = [first]
    return unknownOptions.prefix(20).map { Self.name(of: invocation.rest[$0]) }.compactMap { name in
      guard !seen.contains(name), let row = row(for: name), row.sign != .alias else { return nil }
      seen.append(name)
      return "nor \(quoted(name)): \(row.hint)"
    }
  }

  /// The arguments are not repeated, because a misplaced one is often a secret.
  private var surplus: CommandFailure {
    // Words after `--` are a command only for the shell.
    if MisreadOptions.takesExecutorForVariable(invocation.rest) { return .usage(MisreadOptions.executorRemark) }
    let expected = slots.isEmpty ? "no arguments" : "only \(slots.map(\.title).joined(separator: " "))"
    let hints = scriptHint.isEmpty ? hint(for: "ARGUMENT").map { [$0] } ?? [] : scriptHint
    return .usage("too many arguments: \(command) takes \(expected)", hints: hints)
  }

  private func hint(for word: String) -> String? { row(for: word)?.hint }

  private func row(for word: String) -> WordTable.Row? {
    let rows = WordTable.options.rows(for: word) { section in
      section == "*" || section.split(separator: ", ").contains { $0 == command || $0 == invocation.path.first ?? "" }
    }
    return rows.first { $0.options.allSatisfy { parameters[name: $0] != nil } }
  }

  private func typo(_ option: String) -> String? {
    guard option.hasPrefix("--") else { return nil }
    let names = parameters.filter(\.isVisible).flatMap(\.names).filter { $0.hasPrefix("--") }
    let longer = names.filter { $0.utf8.starts(with: option.utf8) }
    // The dashes would count as matching letters.
    let near = suggestion(for: String(option.dropFirst(2)), among: names.map { String($0.dropFirst(2)) })
    return (near.map { "--\($0)" } ?? (longer.count == 1 ? longer[0] : nil)).map { "did you mean \"\($0)\"?" }
  }

  /// The index of the script in `invocation.rest`, if the command takes one and it was given.
  private var scriptIndex: Int? {
    guard ["payload", "command"].contains(slots.last?.valueName), arguments.count >= slots.count else { return nil }
    return arguments[slots.count - 1]
  }

  /// Shows how to pass a command of several words.
  private var scriptHint: [String] {
    guard let start = scriptIndex, let first = invocation.rest[start].utf8.first else { return [] }
    let rest = invocation.rest
    if start >= 2, parameters[name: rest[start - 2]]?.isRepeating == true, Self.name(of: rest[start]) != rest[start] {
      return ["\(rest[start - 2]) takes one value; repeat it for each"]
    }
    // A part of a cron expression.
    if "0123456789*@".utf8.contains(first), invocation.path.first == "schedule" { return [] }
    let words = rest.indices[start...].filter { !longOptions.contains($0) && $0 != terminator }
    let script = words.map { shellWord(rest[$0]) }.joined(separator: " ")
    let form = ([invocation.name] + slots.dropLast().map(\.title) + ["[options]"]).joined(separator: " ")
    guard invocation.command is any TakesShellCommand.Type, !hasScriptAfterTerminator else {
      return ["pass the command as one argument: `\(form) \(shellWord(script))`"]
    }
    return ["quote the whole command, or put it after --: `\(form) -- \(script)`"]
  }
}
