import ExactText
import JSONRPC
import JobModel
import Shell

/// Finds the settings that are valid, but will not have their apparent effect. Flags and files both pass through it.
///
/// It takes the fields of the API, tolerates invalid ones, and does no I/O of its own.
package struct SettingWarnings {
  /// How a warning names a setting.
  package enum Spelling: Sendable { case flags, fields }

  private let spelling: Spelling
  private let runner: (String) -> JSONObject?
  private let secrets: (String) -> [String]?
  private let isLocalFile: (String) -> Bool
  private let localOffset: (Int64) -> Int64

  private static let maximumWarnings = 20

  /// - Parameters:
  ///   - isLocalFile: whether a relative path names a file on the author's machine.
  ///   - localOffset: the author's seconds east of UTC, at an instant in seconds since 1970.
  ///   - runner: a runner's settings, called only if a warning depends on them. With `nil`, that warning is left out.
  ///   - secrets: likewise, the names of a runner's secrets.
  package init(
    _ spelling: Spelling = .fields, isLocalFile: @escaping (String) -> Bool = { _ in false },
    localOffset: @escaping (Int64) -> Int64 = { _ in 0 }, runner: @escaping (String) -> JSONObject? = { _ in nil },
    secrets: @escaping (String) -> [String]? = { _ in nil }
  ) {
    self.secrets = secrets
    (self.spelling, self.isLocalFile, self.localOffset, self.runner) = (spelling, isLocalFile, localOffset, runner)
  }

  /// Each warning begins with the kind and the name.
  /// - Parameter entry: an element of a list of `config.apply`, with its `name`.
  package func about(_ entry: JSONObject, of kind: DefinitionKind) -> [String] {
    let name = entry["name"]?.stringValue ?? ""
    var found: [String?] = []
    switch kind.noun {
    case DefinitionKind.template.noun:
      return (try? Template.validated(Params(entry, path: kind.noun))).map { about($0) } ?? []
    case DefinitionKind.runner.noun:
      found = [retries(of: entry, runner: name, isRunner: true), lease(of: entry, name)]
      found += LiteralVariables([]).warnings(aboutVariablesOf: entry)
    case DefinitionKind.schedule.noun:
      let job = entry["template"] == nil ? entry["job"]?.objectValue ?? [:] : [:]
      found = about(job: job) + [missingFile(in: job), timeZone(of: entry), missingSecret(of: job)]
      found += LiteralVariables([]).warnings(aboutVariablesOf: entry, in: "params")
    case DefinitionKind.service.noun: found = about(job: entry) + [missingFile(in: entry)]
    default: break
    }
    return found.compactMap { $0.map { "\(kind.noun) \(name): \($0)" } }
  }

  /// - Parameter inputs: what the script may call the files that are sent to the job.
  package func about(job: JSONObject, inputs: [String] = []) -> [String] {
    ScriptWarnings.about(job, inputs: inputs, hasCode: hasCode) + LiteralVariables([]).warnings(aboutVariablesOf: job)
      + [strayCommand(in: job), doubtfulRetries(of: job)].compactMap { $0 }
  }

  /// Each warning begins with the path of its job.
  /// - Parameters:
  ///   - defaults: the fields of the steps that do not set them.
  ///   - variables: the names that the whole run sets.
  package func about(
    _ graph: JobGraph, over defaults: JSONObject = [:], inputs: [String] = [], variables: [String] = []
  )
    -> [String]
  {
    var found: [String] = []
    var jobs: [(path: String, fields: JSONObject)] = []
    if case .job(let fields) = graph { jobs = [("job", fields)] }
    if case .pipeline(let steps) = graph {
      jobs = steps.filter { !$0.isCondition }.map { ("steps.\($0.name)", defaults.overridden(by: $0.fields)) }
    }
    // Many steps may inherit one mistake.
    var seen: Set<ExactText> = []
    for (path, job) in jobs {
      for case let text? in [strayCommand(in: job), doubtfulRetries(of: job)]
      where seen.insert(ExactText(text)).inserted {
        found.append("\(path): \(text)")
      }
    }
    let literal = LiteralVariables(variables)
    return literal.warnings(about: graph) + literal.warnings(aboutVariablesOf: defaults)
      + ScriptWarnings.about(graph, over: defaults, inputs: inputs, hasCode: hasCode)
      + found.prefix(Self.maximumWarnings)
  }

  package func about(_ template: Template) -> [String] {
    let jobs = about(template.graph, variables: template.parameters.map(\.name))
    return template.warnings + jobs.map { "template \(template.name): \($0)" }
  }

  /// Says why a job's retry settings repeat no failed attempt; `nil` if they do, or if it has none.
  package func retries(of job: JSONObject) -> String? {
    retries(of: job, runner: job["runner"]?.stringValue ?? RunnerName.fallback.rawValue, isRunner: false)
  }

  /// Leaves the certain case to the node, which refuses it.
  private func doubtfulRetries(of job: JSONObject) -> String? {
    guard let text = retries(of: job) else { return nil }
    guard JobMistakes.countsOnRunner(job) else { return text }
    let workers = runner(job["runner"]?.stringValue ?? RunnerName.fallback.rawValue)?["workers"]?.stringValue
    return JobMistakes.runsOnlyScripts(workers.flatMap { RunnerWorkers(rawValue: $0) } ?? .local) ? nil : text
  }

  private func retries(of own: JSONObject, runner name: String, isRunner: Bool) -> String? {
    let attempts = own["max_attempts"]?.integerValue
    if let conditions = own["retry_on"], !conditions.isNull {
      guard conditions.arrayValue?.isEmpty == false, attempts == nil, runner(name)?["max_attempts"]?.integerValue == 1
      else { return nil }
      return
        "\(setting("retry_on")) has no effect, because runner \(name) allows one attempt; add \(setting("retries"))"
    }
    guard attempts.map({ $0 > 1 }) ?? (own["backoff"]?.isNull == false), let settings = runner(name),
      settings["retry_on"]?.arrayValue?.isEmpty != false
    else { return nil }
    // The program in a remote worker can ask for a retry itself.
    if own["executor"] == .string(ExecutorName.task.rawValue) { return nil }
    if settings["workers"] == "remote" || settings["workers"] == "both", isRunner || !Self.isShell(own) { return nil }
    let given = attempts.map { setting("max_attempts", $0) } ?? setting("backoff")
    let cause = isRunner ? "unless the job sets" : "because neither the job nor its runner sets"
    let remedy = attempts.map { "use \(setting("retries", $0 - 1)) instead" } ?? "add \(setting("retries"))"
    return "\(given) retries no failed job, \(cause) \(setting("retry_on")); \(remedy)"
  }

  /// For a job whose `retry_on` is only implied by `retries`: says that this replaces its runner's, if they differ.
  package func replacedConditions(of job: JSONObject) -> String? {
    guard job["retry_on"] != nil, job["max_attempts"]?.integerValue != 1 else { return nil }
    let name = job["runner"]?.stringValue ?? RunnerName.fallback.rawValue
    return replacedConditions(runner(name)?["retry_on"], of: "runner \(name)", by: job["retry_on"])
  }

  package func replacedConditions(_ former: JSON?, of owner: String, by implied: JSON?) -> String? {
    func texts(_ list: JSON?) -> [String] { list?.arrayValue?.map { $0.stringValue ?? $0.text } ?? [] }
    guard !texts(former).isEmpty, Set(texts(former)) != Set(texts(implied)) else { return nil }
    let list = texts(former).joined(separator: ",")
    return "with \(setting("retries")), every failure is retried, which replaces the retry_on of \(owner) (\(list)); "
      + "to keep that, add \(setting("retry_on"))\(spelling == .flags ? " \(list)" : ": [\(list)]")"
  }

  private func lease(of settings: JSONObject, _ name: String) -> String? {
    guard settings["lease_seconds"]?.isNull == false, (settings["workers"] ?? runner(name)?["workers"]) == "local"
    else { return nil }
    return "\(setting("lease")) has no effect while \(setting("workers")) is local"
  }

  /// A word that was meant for an option becomes the command.
  private func strayCommand(in job: JSONObject) -> String? {
    guard Self.isShell(job), let script = job["payload"]?.stringValue, script.utf8.count <= 4096,
      !script.utf8.contains(where: { "`\n".utf8.contains($0) })
    else { return nil }
    if (try? CronExpression(script)) != nil {
      return "the command is a cron expression; a schedule takes that in \(setting("cron"))"
    }
    if script.utf8.first.map("0123456789".utf8.contains) == true, DurationText.seconds(script) != nil {
      return "the command is only a number or a duration; it may be the value of a missing option"
    }
    let words = ShellCommands(script).all.joined()
    guard !words.isEmpty, words.allSatisfy(ShellCommands.isAssignment) else { return nil }
    let remedy = spelling == .flags ? "repeat --env for each variable" : "put variables in env"
    return "the command only assigns a variable, so it does nothing; \(remedy)"
  }

  /// Schedules and services take no files along. Only the first command counts, since it may create or find the others.
  private func missingFile(in job: JSONObject) -> String? {
    guard Self.isShell(job), job["directory"]?.stringValue == nil, let script = job["payload"]?.stringValue,
      let first = ShellCommands(script.shortened(toBytes: 4096)).all.first
    else { return nil }
    let words = first.drop { ShellCommands.isAssignment($0) || $0.elementsEqual("exec".utf8) }
      .prefix(2).map { String(decoding: $0, as: UTF8.self) }
    let interpreters = ["sh", "bash", "python", "python3", "node", "ruby", "perl", "php"]
    guard let program = words.first,
      let path = interpreters.containsExactly(program) ? words.dropFirst().first : program,
      path.utf8.first != UInt8(ascii: "/"), path.utf8.contains(where: "./".utf8.contains),
      path.utf8.starts(with: "./".utf8) || isLocalFile(path), !hasCode(job)
    else { return nil }
    return "\(path) will not be found, because the command starts in an empty directory on its node; "
      + "use an absolute path or \(setting("directory")), or store the script with \(setting("file"))"
  }

  private func hasCode(_ job: JSONObject) -> Bool {
    runner(job["runner"]?.stringValue ?? RunnerName.fallback.rawValue)?["code"]?.isNull == false
  }

  /// A job or a service fails at once without its secret, but a schedule only when nobody is watching.
  private func missingSecret(of job: JSONObject) -> String? {
    let runner = job["runner"]?.stringValue ?? RunnerName.fallback.rawValue
    let wanted = job["secret_env"]?.objectValue?.members.compactMap(\.value.stringValue) ?? []
    guard !wanted.isEmpty, let present = secrets(runner) else { return nil }
    return wanted.first { !present.containsExactly($0) }.map {
      "runner \"\(runner)\" has no secret \"\($0)\"; add it with `secret set NAME --runner RUNNER`"
    }
  }

  /// Says nothing about an expression that means the same in both zones, such as every five minutes.
  private func timeZone(of schedule: JSONObject) -> String? {
    guard schedule["time_zone"] == nil, let text = schedule["cron"]?.stringValue, let cron = try? CronExpression(text),
      let next = cron.next(after: Timestamp.now.milliseconds / 1000)
    else { return nil }
    let offset = localOffset(next)
    let firings = sequence(first: next) { cron.next(after: $0) }.prefix(24)
    guard offset != 0, firings.contains(where: { cron.next(after: $0 + offset - 1) != $0 + offset }) else { return nil }
    func clock(_ time: Int64) -> String {
      [time / 3600 % 24, time / 60 % 60].map { $0 < 10 ? "0\($0)" : "\($0)" }.joined(separator: ":")
    }
    return "its times are in UTC, so \(clock(next)) is \(clock(next + offset)) local time; "
      + "choose a zone with \(setting("time_zone"))"
  }

  private func setting(_ field: String, _ value: Int64? = nil) -> String {
    guard spelling == .flags else { return field + (value.map { ": \($0)" } ?? "") }
    return "--" + field.replacing("_", with: "-") + (value.map { " \($0)" } ?? "")
  }

  private static func isShell(_ job: JSONObject) -> Bool {
    (job["executor"]?.stringValue ?? "shell").isExactly("shell")
  }
}
