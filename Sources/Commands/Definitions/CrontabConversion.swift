import ExactText
import JSONRPC
import Supervisor
import SupervisorAPI
import TLS
import Terminal

/// Converts a crontab, line by line, to a file for `apply`.
struct CrontabConversion {
  private typealias Unconvertible = CrontabLine.Unconvertible

  private let name: String
  private let user: String
  private let zone: String
  private let executor: String?
  private let waitFor: WaitFor
  /// `nil` if nothing says whether lines have one. They are then read without.
  private let hasUserColumn: Bool?
  private var variables: JSONObject
  private var names: Set<String> = []
  private(set) var output: [String]
  /// One message for each line whose meaning is not kept.
  private(set) var problems: [String] = []
  /// What is converted, but may not run as it did.
  private(set) var warnings: [String] = []

  init(
    name: String, user: String, home: String?, zone: String, node: String?, executor: String?, waitFor: WaitFor,
    hasUserColumn: Bool?
  ) {
    (self.executor, self.waitFor) = (executor, waitFor)
    (self.name, self.user, self.zone, self.hasUserColumn) = (name, user, zone, hasUserColumn)
    variables = ["LOGNAME": .string(user), "SHELL": "/bin/sh"]
    variables["HOME"] = home.map { .string($0) }
    output = [
      "name: \(YAMLWriter.scalar(name))", "runners:", "  - name: \(YAMLWriter.scalar(name))", "    concurrency: 1000",
      "    default_timeout_seconds: 0", "    on_node_loss: fail",
    ]
    if let node {
      output.append("    require: [\(YAMLWriter.scalar("node=\(node)", inFlow: true))]")
    } else {
      output.append("    # In a cluster, the jobs may run on any node. To pin them, import with --node.")
    }
    output.append("schedules:")
    guard executor == nil else { return }
    warn(
      "the jobs run as the node's user, which may not be \(quoted(user)); to keep the user, configure an executor "
        + "with `user` and pass --executor")
  }

  private mutating func warn(_ message: String) {
    warnings.append(message)
    output.append("  # Warning: \(message.printable())")
  }

  mutating func add(_ text: String, number: Int) {
    do throws(Unconvertible) {
      switch CrontabLine(text) {
      case .variable(let key, let value):
        guard (try? VariableName(key)) != nil else { throw Unconvertible(reason: "invalid variable \(quoted(key))") }
        if key != "LOGNAME" { variables[key] = .string(value) }
        if key == "MAILTO", !value.isEmpty { throw Unconvertible(reason: mailAdvice(for: value)) }
        if key == "RANDOM_DELAY", !value.isEmpty {
          throw Unconvertible(reason: "jobs are not delayed; set jitter_seconds")
        }
      case .entry(let fields, let rest):
        try addSchedule(fields, command(in: rest))
        if hasUserColumn == nil, let word = CrontabCommand.possibleUser(in: rest, path: variables["PATH"]?.stringValue)
        {
          warn("line \(number): \(quoted(word)) is not a command here; pass --system if it is a user, or --no-system")
        }
      }
    } catch {
      problems.append("line \(number): \(error.reason)")
      output += ["  # Not converted: \(error.reason.printable())", "  #   \(YAMLWriter.scalar(text))"]
    }
  }

  /// Shows the command that mails failures to the recipients of a `MAILTO`.
  private func mailAdvice(for recipients: String) -> String {
    func word(_ text: String) -> String {
      if text.allSatisfy({ $0.isASCII && ($0.isLetter || $0.isNumber || "@._+-".contains($0)) }) { return text }
      let escaped = text.unicodeScalars.map { $0 == "'" ? #"'\''"# : String($0) }
      return "'\(escaped.joined())'"
    }
    func address(_ text: String) -> String { word(text.contains("@") ? text : "\(text)@localhost") }
    let to = recipients.split { $0 == "," || $0.isWhitespace }.map { " --to \(address(String($0)))" }.joined()
    let from = address(variables["MAILFROM"]?.stringValue ?? user)
    return "output is stored, not mailed; to mail failures, run: hero-supervisor webhook create mail "
      + "--url smtp://localhost --allow-private --runner \(word(name)) --from \(from)\(to)"
  }

  private func command(in rest: Substring) throws(Unconvertible) -> Substring {
    var command = rest
    let hasUserColumn = hasUserColumn == true
    let owner = hasUserColumn ? CrontabLine.takeWord(from: &command) : user
    guard !command.isEmpty else {
      throw Unconvertible(reason: "expected five time fields\(hasUserColumn ? ", a user" : "") and a command")
    }
    if owner != user { try CrontabCommand.refuseOtherDialects(rest) }
    try CrontabCommand.refuseOtherDialects(command)
    guard owner == user else {
      throw Unconvertible(reason: "runs as \(quoted(owner)), not \(quoted(user)); import it separately with --user")
    }
    return command
  }

  private mutating func addSchedule(_ fields: [String], _ command: Substring) throws(Unconvertible) {
    let ownZone = variables["CRON_TZ"]?.stringValue ?? ""
    let script = CrontabLine.script(command, shell: variables["SHELL"]?.stringValue ?? "/bin/sh")
    var job: JSONObject = ["runner": .string(name), "payload": .string(script), "env_vars": .object(variables)]
    job["executor"] = executor.map { .string($0) }
    // Cron runs a line under plain /bin/sh.
    job["strict"] = false
    job["wait_for"] = .string(waitFor.rawValue)
    let schedule: JSON = [
      "name": .string(newName(for: command)), "cron": .string(try CrontabLine.expression(fields).text),
      "time_zone": .string(ownZone.isEmpty ? zone : ownZone), "overlap": "allow", "catch_up": "none",
      "job": .object(job),
    ]
    let parsed: Schedule
    do throws(JSONRPCError) { parsed = try Schedule(configured: schedule, path: "schedule") } catch {
      throw Unconvertible(
        reason: String(MessageText.after(field: "schedule.", in: error.message) ?? error.message[...]))
    }
    guard parsed.next(after: parsed.createdAt) != nil else { throw Unconvertible(reason: "no date matches it") }
    output += Self.lines(schedule).enumerated().map { ($0 == 0 ? "  - " : "    ") + $1 }
  }

  /// Names a schedule after its command. A name that depended on other lines could pass a pause and a history to
  /// another command at the next import.
  private mutating func newName(for command: Substring) -> String {
    let program =
      command.trimmingPrefix(/cd +[^ ;&]+ *(?:&&|;) */).prefix { !$0.isWhitespace && $0 != "%" }.split(separator: "/")
      .last ?? ""
    let word = program.filter(isWordCharacter).prefix(40)
    let stem = "\(name)-\(word.isEmpty ? "job" : word)-\(SHA256.digest(Array(command.utf8)).hexadecimal.prefix(6))"
    var (candidate, count) = (stem, 1)
    while !names.insert(candidate).inserted {
      count += 1
      candidate = "\(stem)-\(count)"
    }
    return candidate
  }

  private static func lines(_ object: JSON, isData: Bool = false) -> [String] {
    (object.objectValue?.members ?? []).flatMap { key, value -> [String] in
      if let text = value.stringValue {
        return ["\(YAMLWriter.scalar(key)): \(YAMLWriter.tag(for: text, isData: isData))\(YAMLWriter.scalar(text))"]
      }
      if value.boolValue != nil { return ["\(key): \(value.text)"] }
      return ["\(key):"] + lines(value, isData: UnevaluatedText.dataKeys.contains(key)).map { "  " + $0 }
    }
  }
}
