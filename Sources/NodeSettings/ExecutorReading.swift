import Execution
import JSONRPC
import JobModel

/// One entry of the section `executors` as parsed, before its `env` and `pass_env` variables are looked up.
struct ExecutorReading {
  /// The names of the built-in executors. A configured executor with one of these names replaces the built-in one.
  static let builtIn = ["shell", "python", "echo"]

  var configuration: ExecutorConfiguration
  /// Variables that a job gets from the node's own environment, where they are set.
  var passedVariables: [VariableName]
  /// The variables of `env`, in the order of their names.
  var variables: [(name: VariableName, value: SecretReference)]
  /// The path of the setting `env`.
  let variablesSetting: String

  init?(name: String, reader: SettingReader) {
    var reader = reader
    let findings = reader.findings
    let path = "\(reader.path)"
    let source = reader.node.source
    var executorName: ExecutorName?
    do throws(InvalidName) { executorName = try ExecutorName(name) } catch {
      findings.problem(path, "an executor's name \(error.reason)", source)
    }

    let words = SettingKind<[String]>.list(of: .argument, atLeast: 1, what: "strings (the program and its arguments)")
    // Without a command, an entry adds to the built-in executor of its name.
    let base = reader.node["command"] == nil ? Executors.builtIn.first { $0.name == executorName } : nil
    let command: [String]? = base?.command ?? reader.required("command", words)
    configuration = base ?? ExecutorConfiguration(name: executorName ?? .placeholder, command: command ?? [])
    let problemsBefore = findings.problems.count
    reader.fill(&configuration.payload, "payload", .word)
    let payloadIsValid = findings.problems.count == problemsBefore
    reader.fill(&configuration.wrapper, "wrapper", .list(of: .argument, what: "strings"))
    let environment: [VariableName: SecretReference] = reader.value("env", .variables, default: [:])
    variables = environment.sorted { $0.key < $1.key }.map { ($0.key, $0.value) }
    variablesSetting = "\(reader.path + "env")"
    passedVariables = reader.value("pass_env", .list(of: .variableName, what: "names of variables"), default: [])
    configuration.user = reader.optional("user", .string("the name of a user"))
    configuration.allowsNewPrivileges = reader.optional("allow_new_privileges", .bool)
    configuration.limits = reader.section("limits", Self.limits)
    reader.fill(&configuration.sandbox, "sandbox", .sandbox)
    configuration.confines = reader.optional("confine", .bool)
    reader.finish()

    let (payload, wrapper, sandbox) = (configuration.payload, configuration.wrapper, configuration.sandbox)
    if let command, payloadIsValid { Self.checkPlaceholders(command, payload, "\(path).command", findings, source) }
    if wrapper.contains(where: { $0.contains("{payload}") || $0.contains("{payload_file}") }) {
      findings.problem("\(path).wrapper", "{payload} and {payload_file} belong in \"command\"", source)
    }
    if sandbox != nil, !wrapper.isEmpty {
      findings.problem(
        "\(path).sandbox", "a sandbox cannot be combined with a \"wrapper\"; choose one of the two", source)
    }
    if sandbox != nil, configuration.allowsNewPrivileges == true {
      findings.problem("\(path).sandbox", "cannot be combined with \"allow_new_privileges\": true", source)
    }
    if command?.first?.isEmpty == true { findings.problem("\(path).command[0]", "must name a program", source) }
    if executorName == nil || command == nil { return nil }
  }

  /// Reads an executor's `limits`. The keys with `max` in their name bound the job's control group, that is, all its
  /// processes together; the others are limits of setrlimit(2).
  private static func limits(_ section: inout SettingReader) -> ResourceLimits {
    ResourceLimits(
      memoryBytes: section.optional("memory_bytes", .bytes((1 << 20)...(.max))),
      cpuSeconds: section.optional("cpu_seconds", .wholeSeconds(1...(.max))),
      openFiles: section.optional("open_files", .int(8...(1 << 30))),
      processes: section.optional("processes", .int(1...(1 << 22))),
      group: ControlGroups.Limits(
        memoryBytes: section.optional("memory_max_bytes", .bytes((1 << 20)...(.max))),
        processors: section.optional("cpu_max", .number(0.01...10_000)),
        processes: section.optional("processes_max", .int(1...(1 << 22)))))
  }

  /// The way of passing the payload and the placeholders in the command must agree.
  private static func checkPlaceholders(
    _ command: [String], _ payload: PayloadPassing, _ path: String, _ findings: ConfigurationFindings,
    _ source: SettingSource
  ) {
    // Swift's search is slow at its first use, and most commands have no placeholder.
    let words = command.filter { $0.utf8.contains(UInt8(ascii: "{")) }
    let used = ["{payload_file}", "{payload}"].filter { placeholder in words.contains { $0.contains(placeholder) } }
    let wanted: String? =
      switch payload {
      case .stdin: nil
      case .file: "{payload_file}"
      case .argument: "{payload}"
      }
    if let wanted, !used.contains(wanted) {
      findings.problem(path, "with \"payload\": \"\(payload.rawValue)\" it must contain \(wanted)", source)
    }
    for other in used where other != wanted {
      let needed = other == "{payload}" ? "argument" : "file"
      findings.problem(
        path, "\(other) needs \"payload\": \"\(needed)\", but it is \"\(payload.rawValue)\"", source)
    }
  }
}

extension SettingKind<VariableName> {
  /// The name of an environment variable.
  static let variableName = simple(
    "the name of a variable", show: { .string($0.rawValue) },
    parse: { node in node.asString.flatMap { try? VariableName($0) } })
}
