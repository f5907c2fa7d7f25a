import ArgumentParser
import JSONRPC
import Supervisor
import Terminal

/// The options that describe a job, whether it runs once or on a schedule.
struct JobFlags: ParsableArguments {
  @Option(
    name: .shortAndLong, help: "The executor: shell, python, echo, or a configured one. (default: shell)",
    completion: .executorName)
  var executor: String?

  @Option(
    name: .shortAndLong,
    help: ArgumentHelp(
      "The time limit of each attempt, such as 90, 5m or 1h30m; none allows a year. (default: the runner's, also for 0)",
      valueName: "duration"))
  var timeout: String?

  @Option(help: ArgumentHelp("Set an environment variable; may be repeated.", valueName: "name=value"))
  var env: [String] = []

  @Option(help: "The job's caller_id. (default: cli:USER, or schedule:NAME for a schedule)") var caller: String?
  @Option(help: "The job's context_id. (default: cli, or empty for a schedule)") var context: String?
  @Option(help: .hidden) private var callerID: String?
  @Option(help: .hidden) private var contextID: String?

  @Option(
    help: ArgumentHelp(
      "Read the payload from a file. Windows line endings and a BOM are converted for shell and python.",
      valueName: "file"), completion: .file())
  var file: String?

  @Flag(
    inversion: .prefixedNo,
    help:
      "Run a shell script with bash, which fails at its first failed command, or with plain /bin/sh. (default: --strict)"
  )
  var strict: Bool?

  @Option(
    help: ArgumentHelp(
      "all waits for background processes; main kills them. (default: wait 10 s, then kill them and fail)",
      valueName: "main|all"))
  var waitFor: String?

  @Option(parsing: .unconditional, help: "Jobs with a higher priority start first: -100 to 100. (default: 0)")
  var priority: Int?

  @Option(
    help: ArgumentHelp(
      "Limit the queue's jobs with this key by concurrency (customer-7:2) or start rate (customer-7:10/m).",
      valueName: "key:number"))
  var limit: String?

  @Option(help: ArgumentHelp("Reject the job if an unfinished job of the runner has this key.", valueName: "key"))
  var unique: String?

  @Option(
    help: ArgumentHelp(
      "With --unique: also reject it if a job with that key was created this recently.", valueName: "duration"))
  var uniqueFor: String?

  @Option(
    help: ArgumentHelp(
      "What the job needs, such as cpus=4, memory=8GiB or gpus=1; may be repeated.", valueName: "name=amount"))
  var resource: [String] = []

  @Option(
    help: ArgumentHelp(
      "Run it only on a node with these labels, such as gpu,!spot or node=n2; may be repeated.", valueName: "label,…"))
  var require: [String] = []

  @Option(
    help: ArgumentHelp(
      "Start in this absolute path on the node. Inputs and artifacts stay in $HERO_WORKSPACE.", valueName: "path"),
    completion: .directory)
  var directory: String?

  @OptionGroup var retry: RetryFlags
  @OptionGroup var attachments: AttachmentFlags

  var isEmpty: Bool { givenFlags.isEmpty }

  mutating func validate() throws {
    (caller, context) = (callerID.take() ?? caller, contextID.take() ?? context)
    if uniqueFor != nil, unique == nil { throw ValidationError("--unique-for requires --unique") }
  }

  /// Checks that the payload has one source.
  func check(payload: String?, isRequired: Bool) throws {
    if payload != nil, file != nil { throw ValidationError("pass the payload as an argument or with --file, not both") }
    if payload == nil, file == nil, isRequired {
      throw ValidationError("missing payload: pass it as an argument, - for standard input, or --file FILE")
    }
  }

  /// Sets a field for each option that was given. Variables are added to those that `job` has.
  /// - Parameter payload: the command's argument; `-` reads standard input.
  func apply(to job: inout JSONObject, payload: String?) throws(CommandFailure) {
    if let executor { job["executor"] = .string(executor) }
    if let caller { job["caller_id"] = .string(caller) }
    if let context { job["context_id"] = .string(context) }
    if let timeout {
      let seconds = try FlagValue.timeout("--timeout", timeout)
      if seconds == 0 { StandardStreams.error("note: --timeout: \(TimeoutText.zeroNotice)\n") }
      job["timeout"] = Int64(exactly: seconds).map(JSON.int) ?? .double(seconds)
    }
    if !env.isEmpty { job["env_vars"] = .object(try Self.variables(env, over: job["env_vars"]?.objectValue ?? [:])) }
    if let strict { job["strict"] = .bool(strict) }
    if let waitFor { job["wait_for"] = .string(waitFor) }
    if let priority { job["priority"] = .int(Int64(priority)) }
    if let limit { job["limit"] = try FlagValue.limit(limit) }
    if let unique {
      var key = job["unique"]?.objectValue ?? [:]
      key["key"] = .string(unique)
      if let uniqueFor { key["for"] = .double(try FlagValue.seconds("--unique-for", uniqueFor)) }
      job["unique"] = .object(key)
    }
    try job.add(amounts: resource, to: "resources", flag: "--resource")
    if !require.isEmpty { job["require"] = JSON(strings: require.flatMap { FlagValue.list($0) }) }
    // An empty value removes a schedule's directory. For a new job it is a mistake, such as an unset variable.
    if let directory {
      job["directory"] = directory.isEmpty && job["directory"] != nil ? .none : .some(.string(directory))
    }
    try retry.add(to: &job)
    try attachments.add(to: &job)
    if file != nil || payload == "-" {
      job["payload"] = .string(try PayloadFile.read(file, executor: job["executor"]?.stringValue ?? "shell"))
    } else if let payload {
      job["payload"] = .string(payload)
    }
  }

  static func variables(_ env: [String], over existing: JSONObject) throws(CommandFailure) -> JSONObject {
    var variables = existing
    for text in env {
      let parts = text.utf8.split(separator: UInt8(ascii: "="), maxSplits: 1, omittingEmptySubsequences: false)
        .map { String(decoding: $0, as: UTF8.self) }
      guard parts.count == 2, !parts[0].isEmpty else { throw .usage("--env: expected NAME=VALUE, got \(quoted(text))") }
      variables[parts[0]] = .string(parts[1])
    }
    return variables
  }
}
