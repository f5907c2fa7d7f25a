import Execution
import Glibc
import Gossip
import JobModel
import Terminal

/// Validation beyond single values: settings that contradict each other, or that this machine cannot satisfy.
enum ConfigurationChecks {
  static func run(_ reading: ConfigurationSchema.Reading, of node: NodeName, _ findings: ConfigurationFindings) {
    checkExposedAPIHasKeys(reading, findings)
    checkOpenMethods(reading, findings)
    checkBuffers(reading.api, findings)
    checkClusterKeys(reading, findings)
    checkLabels(reading, of: node, findings)
    checkRunners(reading, findings)
    checkRunnerNodes(reading, findings)
    checkRunnerSizes(reading, findings)
    checkWebhooks(reading.webhooks, findings)
    checkSchedules(reading, findings)
    for executor in reading.executors { checkMachine(executor.configuration, findings) }
  }

  private static func checkExposedAPIHasKeys(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings)
  {
    guard !reading.api.listen.isLoopback else { return }
    let hasKeys = !(reading.auth.admin + reading.auth.user + reading.auth.register).isEmpty
    if !hasKeys, !findings.problems.contains(where: { $0.path.hasPrefix("auth") }) {
      findings.problem(
        "api.listen",
        "\(reading.api.listen) is reachable from other machines and no key is configured; "
          + "set auth.admin_secrets, or listen on 127.0.0.1")
    }
  }

  /// The labels travel in one record.
  private static func checkLabels(
    _ reading: ConfigurationSchema.Reading, of node: NodeName, _ findings: ConfigurationFindings
  ) {
    let bytes = reading.cluster.labels(of: node).list.joined(separator: "\n").utf8.count
    guard bytes > Record.maximumBodyBytes else { return }
    findings.problem(
      "cluster.labels", "expected at most \(Record.maximumBodyBytes) bytes with the node's name and zone, got \(bytes)")
  }

  /// Requires unique names, because a webhook's position in the event log is stored under its name.
  private static func checkWebhooks(_ webhooks: [WebhookReading], _ findings: ConfigurationFindings) {
    var names: Set<String> = []
    for hook in webhooks where !names.insert(hook.options.name).inserted {
      findings.problem("\(hook.path + "name")", "duplicate webhook name")
    }
  }

  private static func checkOpenMethods(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    guard reading.auth.configuration.isOpenToAll else { return }
    let (value, right) =
      reading.auth.configuration.opensCoreReads
      ? ("\"core_reads\"", "read all jobs and their results") : ("true", "stop and remove runners")
    if !reading.api.server.corsOrigins.isEmpty {
      findings.problem(
        "auth.open_methods",
        "\(value) cannot be combined with api.cors_origins, because any page from those origins could call "
          + "without a key")
    }
    if !reading.api.listen.isLoopback {
      findings.warning(
        "auth.open_methods", "anyone who reaches \(reading.api.listen) may \(right) without a key")
    }
  }

  /// Reports literal keys in a configuration file where other users could read or replace them.
  static func checkLiteralKeys(
    _ reading: ConfigurationSchema.Reading, in file: FileBytes, _ findings: ConfigurationFindings
  ) {
    guard file.isReadableByOthers || file.isWritableByOthers else { return }
    for (setting, references) in reading.keySettings {
      let source = findings.source(of: setting)
      guard case .file(let path) = source, let index = references.firstIndex(where: \.isLiteral) else { continue }
      let remedy = "(mode \(file.permissions)); \(file.remedy(at: path)), or use a file: or env: reference"
      if file.isWritableByOthers {
        findings.problem("\(setting)[\(index)]", "is in a file writable by other users \(remedy)", source)
      } else {
        findings.warning("\(setting)[\(index)]", "is in a file readable by other users \(remedy)", source)
      }
    }
  }

  /// Requires `api.max_buffered_bytes` to be at least twice the maximum size of a request and of a response. With too
  /// little buffer space, a message of the maximum size would always be rejected.
  private static func checkBuffers(_ api: APIConfiguration, _ findings: ConfigurationFindings) {
    let server = api.server
    for (name, bytes) in [("max_request_bytes", server.maxRequestBytes), ("max_response_bytes", api.maxResponseBytes)]
    where 2 * bytes > server.maxBufferedBytes {
      findings.problem(
        "api.max_buffered_bytes", "expected at least twice api.\(name) (\(bytes)), got \(server.maxBufferedBytes)")
    }
  }

  /// Requires a cluster key if other machines can reach the cluster's port. On loopback, the loader has supplied one.
  private static func checkClusterKeys(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    let listen = reading.cluster.listen
    guard reading.cluster.isConfigured, reading.clusterKeys.isEmpty else { return }
    guard !findings.problems.contains(where: { $0.path.hasPrefix("cluster") }) else { return }
    findings.problem(
      "cluster.keys",
      "required because cluster.listen (\(listen)) is reachable from other machines; generate one with "
        + "`hero-supervisor cluster keygen`, or listen on 127.0.0.1")
  }

  private static func checkRunners(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    let known = ExecutorReading.builtIn + reading.executors.map(\.configuration.name.rawValue)
    var seen: [RunnerName: SettingPath] = [:]
    for runner in reading.runners {
      let settings = runner.settings
      if let first = seen[settings.name] {
        findings.problem("\(runner.path + "name")", "\(quoted(settings.name.rawValue)) is already used by \(first)")
      }
      seen[settings.name] = seen[settings.name] ?? runner.path
      // Remote workers bring their own executors.
      guard settings.workers == .local else { continue }
      let path = "\(runner.path + "executors")"
      for name in settings.executors?.sorted() ?? [] where !known.contains(name.rawValue) {
        let hint = didYouMean(name.rawValue, among: known) ?? "known: \(known.joined(separator: ", "))"
        findings.problem(path, "unknown executor \(quoted(name.rawValue)); \(hint)")
      }
    }
  }

  /// Rejects runners that assign the same queue to different nodes.
  private static func checkRunnerNodes(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    var seen: [QueueName: (node: NodeName, path: SettingPath)] = [:]
    for runner in reading.runners {
      guard let node = runner.node else { continue }
      let queue = runner.settings.queue
      if let first = seen[queue], first.node != node {
        findings.problem(
          "\(runner.path + "node")",
          "a queue has one owner, and \(first.path) has put \(quoted(queue.rawValue)) on "
            + quoted(first.node.rawValue))
      }
      seen[queue] = seen[queue] ?? (node, runner.path)
    }
  }

  private static func checkRunnerSizes(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) {
    var seen: [QueueName: (size: ResourceAmounts, path: SettingPath)] = [:]
    for runner in reading.runners {
      guard let size = runner.settings.size else { continue }
      let first = seen[runner.settings.queue] ?? (size: size, path: runner.path)
      seen[runner.settings.queue] = first
      guard first.size != size else { continue }
      findings.problem(
        "\(runner.path + "resources")",
        "runners that share a queue need the same resources, and \(first.path) has \(first.size)")
    }
  }

  /// Warns of missing users and paths. These are not errors, because the file may be meant for another machine.
  private static func checkMachine(_ executor: ExecutorConfiguration, _ findings: ConfigurationFindings) {
    let path = "\(SettingPath.root + "executors" + executor.name.rawValue)"
    if let user = executor.user {
      if getpwnam(user) == nil {
        findings.warning("\(path).user", "this machine has no user \(quoted(user))")
      } else if geteuid() != 0, getpwnam(user).pointee.pw_uid != geteuid() {
        findings.warning("\(path).user", "only a node that runs as root can start jobs as \(quoted(user))")
      }
    }
    for readable in executor.sandbox?.readablePaths ?? [] where access(readable, F_OK) != 0 {
      findings.warning(
        "\(path).sandbox.read", "\(readable): \(errorText(errno))", findings.source(of: "\(path).sandbox"))
    }
    for (key, program) in [("wrapper", executor.wrapper.first), ("command", executor.command.first)] {
      guard let program, program.hasPrefix("/"), access(program, X_OK) != 0 else { continue }
      findings.warning(
        "\(path).\(key)[0]", "\(program): \(errorText(errno))", findings.source(of: "\(path).\(key)"))
    }
  }
}
