import ArgumentParser
import ExactText
import Glibc
import NodeSettings
import Supervisor
import Terminal

/// `hero-supervisor schedule import-crontab`
struct ScheduleImportCrontab: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "import-crontab", abstract: "Convert a crontab to a file for `apply`.",
    discussion: """
      Prints the file, and calls no node. A line that cannot be converted becomes a
      comment and is named on standard error; the exit status is then 1.

      EXAMPLES
        crontab -l | hero-supervisor schedule import-crontab - > hero.yaml
        hero-supervisor schedule import-crontab /etc/crontab --user root
      """)

  @Argument(help: "The crontab; - reads standard input.", completion: .file()) var file: String
  @Option(help: "The name of the file and its runner, and the prefix of its schedules.") var name = "crontab"
  @Option(help: "The user whose lines and home directory to use. (default: you)") var user: String?
  @Option(help: "The time zone of lines without CRON_TZ. (default: this machine's)") var timeZone: String?
  @Option(help: "Run the jobs only on this node.") var node: String?
  @Option(help: "The jobs' executor, such as a shell that runs as the user. (default: shell)") var executor: String?
  @Option(
    help: ArgumentHelp(
      "With all, a run lasts until its background processes have ended. With main, they are killed. (default: all)",
      valueName: "all|main"))
  var waitFor: String?
  @Flag(inversion: .prefixedNo, help: "Whether lines have a user column. (default: in /etc/crontab and cron.d)")
  var system: Bool?

  func validate() throws {
    do throws(InvalidName) { _ = try RunnerName(name) } catch { throw ValidationError("--name \(error.reason)") }
    if let waitFor, WaitFor(rawValue: waitFor) == nil {
      throw ValidationError("--wait-for: expected all or main, got \(quoted(waitFor))")
    }
  }

  func run() throws {
    let input = try InputText(file)
    let lines = input.lines.filter { !trimmed($0.text).hasPrefix("#") }
    // After a failed `crontab -l`, `apply --prune` would delete every schedule.
    if input.lines.isEmpty { throw CommandFailure.usage("\(input.name) is empty") }
    let user = user ?? JobFields.userName()
    let home = getpwnam(user)?.pointee.pw_dir.map { String(cString: $0) }
    var conversion = CrontabConversion(
      name: name, user: user, home: home, zone: try zone(), node: node, executor: executor,
      waitFor: waitFor.flatMap { WaitFor(rawValue: $0) } ?? .all, hasUserColumn: try hasUserColumn(lines.map(\.text)))
    for line in lines { conversion.add(line.text, number: line.number) }
    StandardStreams.out(Array((conversion.output.joined(separator: "\n") + "\n").utf8))
    if home == nil {
      StandardStreams.error("warning: this machine has no user \(quoted(user)); check the jobs' HOME\n")
    }
    for warning in conversion.warnings { StandardStreams.error("warning: \(input.name): \(warning)\n") }
    for problem in conversion.problems { StandardStreams.error("\(input.name): \(problem)\n") }
    guard conversion.problems.isEmpty else {
      throw CommandFailure.failed("could not convert \(counted(conversion.problems.count, "line"))")
    }
  }

  private func hasUserColumn(_ lines: [String]) throws(CommandFailure) -> Bool? {
    if let system { return system }
    let path = Self.resolved(file).split(separator: "/").suffix(2)
    if path == ["etc", "crontab"] || path.first == "cron.d" { return true }
    // `backup` and `mail` are both users and commands, so only the caller can tell.
    for case .entry(_, var rest) in lines.map(CrontabLine.init) {
      let word = CrontabLine.takeWord(from: &rest)
      guard !rest.isEmpty, word == user || getpwnam(word) != nil else { continue }
      throw .usage(
        "\(quoted(word)) may be a user or a command",
        hints: ["pass --system if lines have a user column, or --no-system"])
    }
    return nil
  }

  private func zone() throws(CommandFailure) -> String {
    let path = Self.resolved("/etc/localtime")
    let linked = path.firstRange(of: "/zoneinfo/").map { String(path[$0.upperBound...]) }
    guard let name = timeZone ?? (path.isEmpty ? "UTC" : linked) else {
      throw .usage("cannot determine this machine's time zone", hints: ["pass --time-zone"])
    }
    guard let zone = Schedule.spelling(ofZone: name) else {
      throw .usage("unknown time zone \(quoted(name))", hints: ["pass --time-zone with a name such as Europe/Berlin"])
    }
    return zone
  }

  /// Returns the path without symbolic links, or an empty string if it does not exist.
  private static func resolved(_ path: String) -> String {
    guard let real = realpath(path, nil) else { return "" }
    defer { free(real) }
    return String(cString: real)
  }
}
