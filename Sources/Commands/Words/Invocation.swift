import ArgumentParser
import Terminal

/// A command line whose aliases are replaced, and whose connection options follow the command.
struct Invocation {
  /// The names that lead to `command`, such as `job run`.
  private(set) var path: [String] = []
  private(set) var command: any ParsableCommand.Type = HeroSupervisor.self
  /// The options and arguments of `command`.
  private(set) var rest: [String] = []
  /// A word that makes the parser describe the command instead of running it.
  private var request: String?

  /// The command line for the parser.
  var arguments: [String] { (request.map { [$0] } ?? []) + path + rest }
  /// The command as it is typed, with the program's name.
  var name: String { ([HeroSupervisor._commandName] + path).joined(separator: " ") }
  var isGroup: Bool { !command.configuration.subcommands.isEmpty }
  var isRequest: Bool { request != nil }

  /// - Throws: a usage failure for a word that is no command.
  init(_ arguments: [String]) throws(CommandFailure) {
    var words = arguments[...]
    if words.first == "---completion" { request = words.removeFirst() }
    var options: [String] = []
    // `node`, `worker` and `run` are no groups, but people put verbs after them.
    var topWord: String?
    while let word = words.first, isGroup || topWord != nil {
      if word.hasPrefix("-") {
        let count = isGroup ? ClientOptions.wordCount(of: word) : 0
        guard count > 0, count <= words.count else { break }
        options += words.prefix(count)
        words.removeFirst(count)
      } else if let next = command.subcommand(word) {
        topWord = path.isEmpty ? word : nil
        (command, path) = (next, path + [words.removeFirst()])
      } else if word == "help", isGroup, request == nil {
        request = words.removeFirst()
      } else {
        let section = isGroup ? path.joined(separator: " ") : topWord ?? ""
        let row = Self.row(for: word, in: section, of: command)
        guard let row, row.sign == .alias else {
          if isRequest || (row == nil && !isGroup) { break }
          throw unknown(word, in: section, before: words.dropFirst(), row)
        }
        topWord = path.isEmpty ? word : nil
        words = go(to: row.text) + words.dropFirst()
      }
    }
    rest = options + words
  }

  func replacing(wordAt index: Int, by word: String) -> Invocation {
    var invocation = self
    invocation.rest[index] = word
    return invocation
  }

  /// Moves to an alias's target, and returns those of its words that are options.
  private mutating func go(to target: String) -> ArraySlice<String> {
    var words = target.split(separator: " ").map { String($0) }[...]
    (command, path) = (HeroSupervisor.self, [])
    while let next = words.first.flatMap({ command.subcommand($0) }) {
      (command, path) = (next, path + [words.removeFirst()])
    }
    return words
  }

  /// Looks up a word that is no subcommand of `group`. The result is an alias or a hint.
  private static func row(for word: String, in section: String, of group: any ParsableCommand.Type) -> WordTable.Row? {
    func find(_ word: String, in section: String) -> WordTable.Row? {
      WordTable.commands.rows(for: word) { $0 == section }.first
    }
    let own = find(word, in: section)
    if let own, own.sign != .pointer { return own }
    let isNoun = !section.isEmpty && !group.configuration.subcommands.isEmpty
    guard let synonym = own ?? (isNoun ? find(word, in: "*") : nil) else { return nil }
    var target = "\(section) \(synonym.text)"
    if group.subcommand(synonym.text) == nil {
      guard let verb = row(for: synonym.text, in: section, of: group) else { return nil }
      guard verb.sign == .alias else { return verb }
      target = verb.text
    }
    let isAlias = synonym.sign == .alias
    return WordTable.Row(words: [], sign: isAlias ? .alias : .hint, text: isAlias ? target : "use `\(target)`")
  }

  private func unknown(_ word: String, in section: String, before words: ArraySlice<String>, _ row: WordTable.Row?)
    -> CommandFailure
  {
    let typed = section.isEmpty ? name : "\(HeroSupervisor._commandName) \(section)"
    let message = "\(typed) has no command \(quoted(word))"
    if let hint = (path.isEmpty ? Self.nounFirst(word, words) : nil) ?? row?.hint {
      return .usage(message, hints: [hint])
    }
    let commands = (path.isEmpty ? CompletionRoot.self : command).visibleSubcommands.map { $0._commandName }
    let suggestion = didYouMean(word, among: commands).map { [$0] } ?? []
    return .usage(message, hints: suggestion + ["available commands: \(commands.joined(separator: ", "))"])
  }

  /// The hint for `delete job ID` and `get jobs`, as kubectl has them.
  private static func nounFirst(_ verb: String, _ words: ArraySlice<String>) -> String? {
    guard let noun = words.first, let group = try? Invocation([noun]), group.isGroup, !group.path.isEmpty else {
      return nil
    }
    let hasName = words.dropFirst().first?.hasPrefix("-") == false
    let verb = ["get", "show"].contains(verb) && !hasName ? "list" : verb
    let section = group.path.joined(separator: " ")
    let row = group.command.subcommand(verb) == nil ? row(for: verb, in: section, of: group.command) : nil
    if let row, row.sign == .hint { return row.hint }
    guard let target = row?.text ?? group.command.subcommand(verb).map({ _ in "\(section) \(verb)" }) else {
      return nil
    }
    return "the noun comes first: `hero-supervisor \(target)`"
  }
}

extension ParsableCommand {
  static func subcommand(_ name: String) -> (any ParsableCommand.Type)? {
    configuration.subcommands.first { $0._commandName == name }
  }

  static var visibleSubcommands: [any ParsableCommand.Type] {
    configuration.subcommands.filter { $0.configuration.shouldDisplay }
  }
}
