import ExactText
import Supervisor
import Terminal

/// A key of a YAML file, in all its spellings: a flag's name, the API's field, and other tools' words with that meaning.
struct FileKey: Sendable {
  /// What a value may look like besides the API's form.
  enum Shape: Sendable {
    case plain
    /// A number of seconds, or a duration with units.
    case duration
    /// A script, or a list of words.
    case command
    /// A mapping, or `NAME=VALUE` once or in a list.
    case pairs
    /// A list, or its only element.
    case list
    /// The same, where the catalog itself takes both.
    case listOrText
    /// A list, or its elements with commas between them.
    case commas
    /// As their flags take them.
    case backoff, limit, rate, unique, check, time, retries, sources, secretFile
    /// One or several paths of files with variables.
    case envFile
    /// Mappings with keys of their own.
    case job, steps, code, install
  }

  /// Where the API has it; dots lead into objects.
  private(set) var field: String
  /// `export` and messages use the first.
  let names: [String]
  let shape: Shape

  /// - Parameter names: separated by spaces. The field's name is one too, unless it is nested.
  init(_ field: String, _ names: String = "", _ shape: Shape = .plain) {
    let given = names.split(separator: " ").map(String.init)
    self.names =
      given + (given.contains(field) || field.contains(".") || [.secretFile, .envFile].contains(shape) ? [] : [field])
    (self.field, self.shape) = (field, shape)
  }

  fileprivate func inside(_ object: String) -> FileKey {
    var key = self
    key.field = "\(object).\(field)"
    return key
  }
}

/// A kind of mapping in a file, with its keys.
struct FileSection: Sendable {
  let noun: String
  let keys: [FileKey]
  /// What to write instead of keys that other tools have, or flags that cannot be keys here.
  private let advice: [ExactText: String]
  private let byName: [ExactText: FileKey]

  private init(_ noun: String, _ keys: [FileKey], advice: KeyValuePairs<String, String> = [:]) {
    (self.noun, self.keys) = (noun, keys)
    byName = Dictionary(keys.flatMap { key in key.names.map { (ExactText($0), key) } }) { first, _ in first }
    let rows = Array(advice) + Array(Self.commonAdvice)
    self.advice = Dictionary(
      rows.flatMap { row in row.key.split(separator: " ").map { (ExactText(String($0)), row.value) } }
    ) { first, _ in first }
  }

  /// Takes hyphens for underscores, as in flags.
  subscript(written: String) -> FileKey? { byName[ExactText(Self.underscored(written))] }

  /// Returns what to say about an unknown key, and the key that was probably meant.
  func explain(_ written: String) -> (message: String, likely: FileKey?) {
    var plain = ""
    for scalar in Self.underscored(written).unicodeScalars.prefix(80).drop(while: { $0 == "_" }) {
      if scalar.properties.isUppercase, plain.last?.isLowercase == true { plain += "_" }
      plain += scalar.properties.lowercaseMapping
    }
    let stem = plain.hasSuffix("_seconds") ? String(plain.dropLast(8)) : plain
    if self[plain] == nil, let text = advice[ExactText(plain)] { return ("unknown key; \(text)", nil) }
    let likely = self[plain] ?? self[stem] ?? suggestion(for: plain, among: keys.flatMap(\.names)).flatMap { self[$0] }
    if let likely { return ("unknown key; did you mean \(quoted(likely.names[0]))?", likely) }
    return ("unknown key; a \(noun) has \(keys.map { $0.names[0] }.joined(separator: ", "))", nil)
  }

  private static func underscored(_ text: String) -> String {
    String(decoding: text.utf8.map { $0 == UInt8(ascii: "-") ? UInt8(ascii: "_") : $0 }, as: UTF8.self)
  }
}

extension FileSection {
  /// The keys of the job fields that a file may spell otherwise than the API. Any other field is its own key.
  private static let jobSpellings: [String: [FileKey]] = [
    "payload": [FileKey("payload", "command cmd run", .command), FileKey("file")],
    "timeout": [FileKey("timeout", "", .duration)],
    "env_vars": [FileKey("env_vars", "env environment", .pairs), FileKey("env_vars", "env_file", .envFile)],
    "caller_id": [FileKey("caller_id", "caller_id caller")],
    "context_id": [FileKey("context_id", "context_id context")],
    "run_at": [FileKey("run_at", "", .time)], "start_before": [FileKey("start_before", "", .time)],
    "after": [FileKey("after", "after needs depends_on depends", .listOrText)], "limit": [FileKey("limit", "", .limit)],
    "unique": [FileKey("unique", "", .unique), FileKey("unique.for", "unique_for", .duration)],
    "max_attempts": [FileKey("retries", "", .retries), FileKey("max_attempts")],
    "retry_on": [FileKey("retry_on", "", .commas)], "backoff": [FileKey("backoff", "", .backoff)],
    "resources": [FileKey("resources", "resources resource", .pairs)], "require": [FileKey("require", "", .commas)],
    "directory": [FileKey("directory", "directory working_dir workdir")],
    "inputs": [FileKey("inputs", "inputs input", .listOrText), FileKey("exclude", "", .listOrText)],
    "args": [FileKey("args", "args arg", .list)], "artifacts": [FileKey("artifacts", "artifacts artifact", .list)],
    "skip_with": [FileKey("skip_with", "", .listOrText)],
    "input_from": [FileKey("input_from", "", .sources)], "secret_env": [FileKey("secret_env", "", .pairs)],
  ]

  private static func jobKeys(_ fields: [String]) -> [FileKey] { fields.flatMap { jobSpellings[$0] ?? [FileKey($0)] } }

  /// The keys of the job fields that are allowed in any of these contexts.
  private static func jobKeys(in contexts: JobField.Context..., except omitted: String = "") -> [FileKey] {
    let fields = JobField.all.filter { $0.name != omitted && $0.contexts.contains(where: contexts.contains) }
    // A template is stored as it is written, and takes a single artifact without a list.
    return jobKeys(fields.map(\.name)).map {
      $0.field == "artifacts" ? FileKey("artifacts", "artifacts artifact", .listOrText) : $0
    }
  }

  private static let scheduledJobKeys = jobKeys(JobField.names(in: .schedule))
  private static let stepsKeys = [FileKey("steps", "", .steps), FileKey("sequential")]

  private static let commonAdvice: KeyValuePairs<String, String> = [
    "image container containers build volumes":
      "jobs and services are processes on a node; start a container in the command",
    "ports expose networks": "no port is allocated; a program listens on its node's address",
    "script commands exec exec_start entrypoint program shell": "write command: TEXT, or file: PATH for a local script",
    "cpus cpu memory mem mem_limit gpus gpu": "write resources: {cpus: 2, memory: 4GiB, gpus: 1}",
    "secrets secret":
      "write secret_env: {VARIABLE: NAME} for a value from `secret set NAME --runner RUNNER`, or env for plain values",
    "queue group": "write runner: NAME",
    "on_failure on_error notify alert alerts email mailto":
      "add webhooks: {ops: {url: URL}} at the top level of a file for apply, which alerts on failures",
    "user": "the user is a setting of the executor, in the node's configuration",
    "retry attempts max_retries backoff_limit": "write retries: N",
    "retry_delay retry_interval delay": "write backoff: 30s for the delay before a retry",
    "active_deadline_seconds time_limit timeout_minutes": "write timeout: 30m",
    "node_selector constraint constraints labels runs_on": "write require: LABEL on a job or runner",
    "enabled disabled paused suspend":
      "a file does not record this; use `schedule pause`, `service stop` or `runner pause`",
    "no_strict no_worker no_allow_private": "write the key without no_, and the value false",
    "state revision next last last_run owner copies source":
      "that is status; `hero-supervisor export` prints only definitions",
  ]

  static let runnerDefaults = FileSection("runner_defaults mapping", [FileKey("workers"), FileKey("concurrency")])

  static let runner = FileSection(
    "runner",
    ["name", "queue", "concurrency", "workers", "on_node_loss"].map { FileKey($0) }
      + jobKeys(["max_attempts", "retry_on", "backoff"]) + [
        FileKey("executors", "", .commas), FileKey("default_timeout_seconds", "default_timeout", .duration),
        FileKey("lease_seconds", "lease", .duration), FileKey("rate", "rate rate_limit", .rate),
        FileKey("require", "", .commas),
        FileKey("prefer", "", .commas), FileKey("resources", "resources resource", .pairs),
        FileKey("max_resources", "max_resources max_resource", .pairs), FileKey("code", "", .code),
      ] + jobKeys(RunnerVariables.fields),
    advice: [
      "node":
        "write require: node=NAME to run its jobs only there, or prefer: node=NAME to let them move if it is down",
      "timeout": "write default_timeout", "parallel parallelism slots max_concurrency": "write concurrency: N",
      "from install prepare before_update": "move it into code: {…}",
      "directory source": "write code: {from: DIRECTORY}",
    ])

  static let code = FileSection(
    "runner's code",
    [
      FileKey("from"), FileKey("include", "", .list), FileKey("exclude", "", .list), FileKey("id"),
      FileKey("links", "", .pairs), FileKey("install", "", .install), FileKey("prepare", "", .command),
      FileKey("before_update", "", .command), FileKey("executor"),
      FileKey("timeout", "", .duration), FileKey("strict"),
    ] + jobKeys(RunnerVariables.fields),
    advice: [
      "path directory source context": "write from: DIRECTORY", "build setup": "write prepare: COMMAND",
      "migrate migration release": "write before_update: COMMAND", "ignore": "write exclude: PATTERN",
      "git repository url": "check the repository out, and write from: DIRECTORY",
    ])

  static let install = FileSection(
    "code's install", [FileKey("files", "files file", .list), FileKey("command", "command cmd run", .command)])

  static let scheduledJob = FileSection("schedule's job", scheduledJobKeys)

  static let schedule = FileSection(
    "schedule",
    [
      FileKey("name"), FileKey("cron", "cron schedule"), FileKey("every_seconds", "every interval", .duration),
      FileKey("time_zone", "time_zone timezone tz"), FileKey("jitter_seconds", "jitter", .duration), FileKey("overlap"),
      FileKey("catch_up"), FileKey("late_after_seconds", "late_after", .duration),
      FileKey("warn_after_seconds", "warn_after", .duration), FileKey("template"),
      FileKey("params", "params param", .pairs),
      FileKey("job", "", .job),
    ] + scheduledJobKeys.map { $0.inside("job") },
    advice: [
      "concurrency_policy concurrency prohibit_overlap": "write overlap: queue, skip, replace or allow",
      "steps pipeline": "move them to the top level as templates: {NAME: {steps: …}}, and write template: NAME here",
      "node": "write require: node=NAME",
      "each_node nodes all_nodes": "a schedule starts one job; write one for each node, with require: node=NAME",
      "start_date backfill": "run past dates with `schedule backfill NAME --from DATE --to DATE`",
      "on_calendar at when": "write cron: \"0 3 * * *\" or every: 5m", "description": "write it as a # comment",
    ])

  static let step = FileSection(
    "step",
    jobKeys(in: .step) + [FileKey("array", "", .listOrText), FileKey("if")],
    advice: [
      "id context context_id": "a step's id and context follow from the run's --id",
      "when condition conditions precondition preconditions only_if run_if skip_if unless rules":
        "write if: COMMAND, which skips the step if it exits with 1; always: true runs a step after a failure",
      "continue_on_error": "write allow_failure: true",
      "matrix strategy each_line each_file parallel foreach for_each loop with_items with_param each map expand fan_out":
        "write array: [a, b], array: 1-10, or array: {from: STEP} for the lines that a step prints, and use $HERO_ITEM",
      "output outputs produces":
        "write artifacts: [FILE] here, and input_from: [STEP] in the step that reads STEP/artifacts/FILE",
      "steps uses with": "steps do not nest or call actions; write one command, which may have several lines",
      "node each_node": "write require: node=NAME",
    ])

  static let pipeline = FileSection(
    "pipeline", [FileKey("name")] + stepsKeys + jobKeys(in: .pipeline),
    advice: [
      "description": "write it as a # comment",
      "id context context_id after on_failure input_from must_exist":
        "it differs between runs; pass the flag to `job run`, such as --id",
      "unique unique_for array if skip_with": "set it on a step",
      "params parameters": "a template has parameters: define this under templates, and use `apply`; or pass --env",
      "parallel": "write sequential: false, so that only dependencies order the steps",
      "jobs tasks stages": "write steps: {NAME: {command: TEXT, after: OTHER}}",
      "schedules services runners templates webhooks": "this is a file for `hero-supervisor apply -f`",
      "cron schedule every on": "to run it regularly, define it as a template with a schedule, and use `apply`",
    ])

  /// The catalog explains why a template cannot have some of these.
  static let templateJob = FileSection("template's job", jobKeys(in: .schedule, .pipeline) + [FileKey("id")])

  static let template = FileSection(
    "template",
    [FileKey("name"), FileKey("description"), FileKey("params"), FileKey("job", "", .job)] + stepsKeys
      + jobKeys(in: .schedule, except: "context_id"),
    advice: [
      "parameters inputs param": "write params: {NAME: {default: VALUE}}",
      "cron schedule every": "define a schedule with template: NAME",
    ])

  static let service = FileSection(
    "service",
    [FileKey("name")] + jobKeys(JobField.all.map(\.name).filter(Service.fields.contains)) + [
      FileKey("nodes"), FileKey("node"), FileKey("failover"), FileKey("count", "count replicas numprocs"),
      FileKey("worker"),
      FileKey("worker_runners", "worker_runners worker_runner", .list),
      FileKey("stop_signal", "stop_signal stopsignal"),
      FileKey("stop_target"), FileKey("stop_grace", "stop_grace stop_grace_period stopwaitsecs", .duration),
      FileKey("check", "", .check), FileKey("check.interval", "check_interval", .duration),
      FileKey("check.timeout", "check_timeout", .duration),
      FileKey("check.start_period", "check_start_period", .duration),
      FileKey("healthy_after", "", .duration),
    ],
    advice: [
      "pin": "write node: NAME",
      "restart restart_policy autorestart autostart retries":
        "a service is always started, and always restarted; remove it",
      "healthcheck health_check liveness_probe readiness_probe": "write check: COMMAND",
      "depends_on after needs requires priority order":
        "services have no order; let the program wait for what it needs",
      "deploy scale instances": "write count: N", "require": "set it on the service's runner, or write node: NAME",
      "description": "write it as a # comment",
    ])

  static let webhook = FileSection(
    "webhook",
    ["name", "url", "format", "runner", "allow_private", "from", "signing_secret", "ca"].map { FileKey($0) } + [
      FileKey("events", "events event", .list), FileKey("to", "", .list), FileKey("caller_id", "caller_id caller"),
      FileKey("signing_secret", "signing_secret_file", .secretFile), FileKey("ca_file", "ca_file receiver_ca_file"),
    ], advice: ["secret": "write signing_secret: env:NAME", "on": "write events"])

  /// By `DefinitionKind.list`, in the order of an export.
  static let lists: KeyValuePairs<String, FileSection> = [
    "runner_defaults": runnerDefaults, "runners": runner, "templates": template, "schedules": schedule,
    "services": service, "webhooks": webhook,
  ]

  static let definitions = FileSection(
    "file for apply", [FileKey("name")] + lists.map { FileKey($0.key) },
    advice: [
      "steps": "this is a pipeline; run it with `hero-supervisor job run --pipeline FILE`",
      "jobs tasks cronjobs": "write schedules for jobs that recur, or templates for those that you start",
      "pipelines workflows dags": "write templates, each with steps; `hero-supervisor run --template NAME` starts one",
      "version": "remove it",
      "env environment secret_env": "write runners: {NAME: {env: …}}, which applies to that runner's jobs and services",
      "prune dry_run no_wait": "pass it to `apply` as a flag", "queues": "write runners",
    ])
}
