import ArgumentParser

/// The help for `-h` and for a group without a command: at most 40 lines of 80 columns, with common things first.
struct ShortHelp {
  private static let height = 40
  private static let width = 80
  /// These precede the options of a command's examples, which precede the others.
  private static let everydayOptions = [
    "--cron", "--every", "--time-zone", "--status", "--follow", "--runner", "--detach", "--env", "--timeout",
    "--retries", "--file", "--id", "--directory", "--count", "--check", "--resource", "--input", "--run-at",
    "--pipeline", "--executor",
  ]

  let invocation: Invocation
  private var configuration: CommandConfiguration { invocation.command.configuration }

  var text: String {
    let lines = invocation.path.isEmpty ? frontPage : invocation.isGroup ? group : command
    return lines.joined(separator: "\n")
  }

  private var frontPage: [String] {
    let everyDay = [
      ("run COMMAND", "Run a job and print its output"), ("ps", "List jobs"), ("logs ID", "Print a job's output"),
      ("status", "Show what needs attention"), ("apply -f FILE", "Set up schedules and services from a file"),
      ("export", "Print them as such a file"),
    ]
    let manage = ["job", "schedule", "service", "template", "secret", "runner"]
    let administer = ["node", "cluster", "key", "webhook", "profile", "store", "config", "worker"]
    let named = manage + administer + everyDay.map { String($0.0.prefix { $0 != " " }) }
    let more = HeroSupervisor.visibleSubcommands.map { $0._commandName }.filter { !named.contains($0) }
    var lines = ["Every day"] + everyDay.flatMap { Self.entry("  " + $0.0, $0.1, column: 18) }
    for (title, names) in [("Manage", manage), ("Administer", administer), ("More", more)] {
      lines += Self.entry(title, names.joined(separator: ", "), column: 18)
    }
    return lines + [
      "", "Examples", "  hero-supervisor run 'echo hello'",
      "  hero-supervisor schedule create backup --cron '0 3 * * *' /opt/backup",
      "  hero-supervisor service create web -- python3 -m http.server 8000", "",
      "Most nouns have the verbs list, show, create, update and delete.",
      "Add -h to any command for a summary. For connections, times and exit statuses,", "see `hero-supervisor --help`.",
    ]
  }

  private var group: [String] {
    let commands = invocation.command.visibleSubcommands
    let column = (commands.map { $0._commandName.count }.max() ?? 0) + 4
    let list = commands.flatMap { Self.entry("  " + $0._commandName, $0.configuration.abstract, column: column) }
    let lines = heading("<command> [options]") + ["", "Commands"] + list
    let footer = ["", "Add -h to a command, or see `\(invocation.name) --help`."]
    return lines + (lines.count + examples.count + footer.count <= Self.height ? examples : []) + footer
  }

  private var command: [String] {
    let parameters = Parameter.all(of: invocation.command).filter {
      $0.isVisible && !$0.names.contains("--help") && !$0.names.contains("--version")
    }
    func entry(_ parameter: Parameter) -> [String] {
      // The parser gives a flag and its inversion the same help.
      let positive = parameter.title.hasPrefix("--no-") ? parameters[name: "--" + parameter.title.dropFirst(5)] : nil
      let help = positive.map { "The opposite of \($0.title)." } ?? parameter.help
      return Self.entry("  " + parameter.title, help, column: 28)
    }
    let options = ranked(parameters.filter { !$0.isArgument })
    var body = examples + (parameters.isEmpty ? [] : [""]) + parameters.filter(\.isArgument).flatMap(entry)
    var lines = heading(parameters.synopsis)
    var room = Self.height - lines.count - body.count - 2
    var omitted = parameters.count { !$0.isArgument }
    for option in options.map(entry) {
      room -= option.count
      if room < 0 { break }
      body += option
      omitted -= 1
    }
    let introduction = paragraphs.first { $0.first?.contains(where: \.isLowercase) == true } ?? []
    if !introduction.isEmpty, introduction.count < room { lines += [""] + introduction }
    let subject = omitted > 0 ? counted(omitted, "more option") : "details"
    return lines + body + ["", "For \(subject), see `\(invocation.name) --help`."]
  }

  private func heading(_ synopsis: String) -> [String] {
    Self.entry("", configuration.abstract, column: 0) + [""]
      + Self.entry("Usage:", "\(invocation.name) \(synopsis)", column: 7)
  }

  /// Sorts options by how common they are. Connection options are left out unless an example has them.
  private func ranked(_ options: [Parameter]) -> [Parameter] {
    let used = configuration.discussion.split(whereSeparator: \.isWhitespace).map { String($0) }
    let order = Self.everydayOptions + used
    let ranks = options.enumerated().compactMap { index, option -> (rank: Int, option: Parameter)? in
      if option.isRequired { return (index - options.count, option) }
      if let rank = order.firstIndex(where: option.names.contains) { return (rank, option) }
      if option.names.contains(where: ClientOptions.optionNames.contains) { return nil }
      return (order.count + index + (option.names == ["--json"] ? options.count : 0), option)
    }
    return ranks.sorted { $0.rank < $1.rank }.map(\.option)
  }

  private var paragraphs: [[String]] {
    configuration.discussion.split(separator: "\n\n").map { $0.split(separator: "\n").map { String($0) } }
  }

  /// The first three examples. A line that ends with a backslash continues.
  private var examples: [String] {
    var (lines, count) = ([String](), 0)
    for line in paragraphs.first(where: { $0.first == "EXAMPLES" })?.dropFirst() ?? [] where count < 3 {
      lines.append(line)
      if !line.hasSuffix("\\") { count += 1 }
    }
    return lines.isEmpty ? [] : ["", "Examples"] + lines
  }

  /// Wraps `text` from `column` on, beside the title if that leaves room.
  private static func entry(_ title: String, _ text: String, column: Int) -> [String] {
    var lines = title.count < column || title.isEmpty ? [title] : [title, ""]
    for word in text.split(separator: " ") {
      if lines[lines.count - 1].count + 1 + word.count > width { lines.append("") }
      let length = lines[lines.count - 1].count
      lines[lines.count - 1] += String(repeating: " ", count: length > column ? 1 : column - length) + word
    }
    return lines
  }
}
