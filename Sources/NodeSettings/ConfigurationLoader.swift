import JSONRPC
import JobModel
import Terminal

/// A flag of the command line that sets a key of the configuration.
package struct FlagSetting: Sendable {
  /// As the user wrote it: `--api`.
  var flag: String
  /// The key it sets: `api.listen`.
  var path: String
  var values: [String]
  /// Whether the key is a list.
  var isList: Bool

  /// Maps `flag` to the key at `path`. Unless `isList`, the last value wins; without values the flag has no effect.
  package init(flag: String, path: String, values: [String], isList: Bool = false) {
    self.flag = flag
    self.path = path
    self.values = values
    self.isList = isList
  }
}

/// Builds a `NodeConfiguration` from its layers: default < file < environment < flag.
package struct ConfigurationLoader {
  /// How to report what is unavailable on this machine but may exist on the node's: `env:` and `file:` secrets, TLS
  /// files, and the PostgreSQL client library.
  package enum MissingSecrets {
    case areProblems, areWarnings
    /// For a worker, which needs only the secrets of the executors.
    case areWarningsExceptInExecutors
  }

  /// The file, `nil` for none.
  var file: String?
  /// The variables of this process, for `HERO_…` and `env:NAME`.
  var environment: [String: String]
  /// The names of the variables that are not valid UTF-8 and so cannot be passed on unchanged.
  var unreadableVariables: Set<String>
  /// Whether to apply `HERO_…` variables; `config check` validates the file alone.
  var appliesEnvironment: Bool
  var flags: [FlagSetting]
  var nodeName: String?
  var dataDirectory: String?
  var missingSecrets: MissingSecrets

  /// Creates a loader; nothing is read before `load()`. `nodeName` and `dataDirectory` override the environment.
  package init(
    file: String? = nil, environment: [String: String], unreadableVariables: Set<String> = [],
    appliesEnvironment: Bool = true, flags: [FlagSetting] = [], nodeName: String? = nil, dataDirectory: String? = nil,
    missingSecrets: MissingSecrets = .areProblems
  ) {
    self.file = file
    self.environment = environment
    self.unreadableVariables = unreadableVariables
    self.appliesEnvironment = appliesEnvironment
    self.flags = flags
    self.nodeName = nodeName
    self.dataDirectory = dataDirectory
    self.missingSecrets = missingSecrets
  }

  /// A valid configuration, with its warnings and the source of each setting.
  package struct Loaded: Sendable {
    /// The merged settings, with secret references resolved.
    package var configuration: NodeConfiguration
    /// Non-fatal problems that the operator should fix.
    package var warnings: [ConfigurationProblem]
    /// The effective value of every setting, in schema order.
    var effective: [EffectiveSetting]

    /// Adds a warning that concerns no single setting.
    package mutating func warn(_ message: String) {
      warnings.append(ConfigurationProblem(path: "", message: message, source: .builtIn))
    }
  }

  /// Reads, merges and validates all layers.
  /// - Throws: all problems found.
  package func load() throws(ConfigurationError) -> Loaded {
    let findings = ConfigurationFindings()
    let contents = try fileContents()
    var tree = try fileTree(contents)
    if appliesEnvironment { applyEnvironment(to: &tree, findings) }
    for flag in flags where !flag.values.isEmpty { apply(flag, to: &tree) }
    if let nodeName { apply(FlagSetting(flag: "--name", path: "node_name", values: [nodeName]), to: &tree) }

    let directory = DataDirectory.chosen(dataDirectory, environment: environment)
    let (name, nameProblem) = resolveNodeName(tree["node_name"])
    let resolver = ReferenceResolver(environment: environment, missingSecrets: missingSecrets, findings: findings)
    var reading = ConfigurationSchema.read(tree, node: name ?? .placeholder, directory: directory, findings: findings)
    if reading.cluster.isConfigured, reading.cluster.listen.isLoopback, reading.clusterKeys.isEmpty {
      reading.clusterKeys = [UserClusterKey.reference]
      reading.cluster.options.hasDefaultKey = true
    }
    ConfigurationChecks.run(reading, of: name ?? .placeholder, findings)
    reading.clusterKeys = resolver.withUserKey(reading.clusterKeys, "cluster.keys")
    if let contents { ConfigurationChecks.checkLiteralKeys(reading, in: contents, findings) }
    if let nameProblem { findings.problem("", nameProblem.message, nameProblem.source) }

    var cluster = reading.cluster
    cluster.keys = resolver.encryptionKeys(reading.clusterKeys, "cluster.keys")
    cluster.tls = resolver.clusterTLS(cluster.tls, for: name)
    var api = reading.api
    api.tls = resolver.apiTLS(api.tls, renewed: cluster.tls?.caKey == nil ? nil : cluster.tls?.certificate)
    var auth = reading.auth.configuration
    auth.adminSecrets = resolver.apiKeys(reading.auth.admin, "auth.admin_secrets")
    auth.userSecrets = resolver.apiKeys(reading.auth.user, "auth.user_secrets")
    auth.registerSecrets = resolver.apiKeys(reading.auth.register, "auth.register_secrets")
    let secretKeys = resolver.encryptionKeys(reading.secretKeys, "secrets.keys")
    let store = resolver.store(reading.store, dataDirectory: directory)
    let executors = reading.executors.map { resolver.executor($0, unreadable: unreadableVariables) }
    let webhooks = reading.webhooks.map(resolver.webhook)
    guard findings.problems.isEmpty, let name else {
      throw ConfigurationError(problems: findings.problems, warnings: findings.warnings)
    }
    var preferredNodes: [QueueName: NodeName] = [:]
    for runner in reading.runners where runner.node != nil { preferredNodes[runner.settings.queue] = runner.node }
    var log = reading.log
    log.auditFile = log.auditFile.map { absolutePath($0, relativeTo: directory) }
    log.outputFile = log.outputFiles.first.map { absolutePath($0, relativeTo: directory) } ?? log.outputFile
    let configuration = NodeConfiguration(
      nodeName: name, dataDirectory: directory, file: file, cluster: cluster, api: api, auth: auth,
      secretKeys: secretKeys,
      store: store, executors: executors, runners: reading.runners.map(\.settings), preferredNodes: preferredNodes,
      jobs: reading.jobs, retention: reading.retention, log: log, webhooks: webhooks, schedules: reading.schedules,
      keyFiles: resolver.keyFiles(reading))
    return Loaded(configuration: configuration, warnings: findings.warnings, effective: findings.effective)
  }

  /// Reads the configuration file; returns `nil` if none is named.
  private func fileContents() throws(ConfigurationError) -> FileBytes? {
    guard let file else { return nil }
    do throws(FileBytes.Failure) { return try .read(file, limit: 16 << 20) } catch {
      throw failure("cannot read the configuration: \(error.reason)", of: file)
    }
  }

  private func fileTree(_ contents: FileBytes?) throws(ConfigurationError) -> SettingNode {
    guard let file, let contents else { return .empty }
    let text: String
    do throws(TextFile.Failure) { text = try TextFile.decode(contents.bytes) } catch {
      throw failure(error.reason, of: file)
    }
    do throws(JSONParseError) {
      return SettingNode(try ConfigurationText.parse(text), source: .file(file))
    } catch {
      throw failure("not valid JSON: \(error)", of: file)
    }
  }

  private func failure(_ message: String, of file: String) -> ConfigurationError {
    ConfigurationError(problems: [ConfigurationProblem(path: "", message: message, source: .file(file))])
  }

  private func applyEnvironment(to tree: inout SettingNode, _ findings: ConfigurationFindings) {
    // Listing all settings takes a millisecond of each start.
    guard environment.keys.contains(where: { $0.hasPrefix("HERO_") }) else { return }
    let known = ConfigurationSchema.known.compactMap { setting in
      setting.environmentName.map { (name: $0, path: setting.pattern.split(separator: ".").map(String.init)) }
    }
    for (name, path) in known {
      // Treat an empty variable as unset: Compose files and systemd units forward unset variables that way.
      guard let text = environment[name], !text.isEmpty else { continue }
      tree.put(SettingNode(.text(text), source: .environment(name)), at: path[...])
    }
    let names = known.map(\.name) + Self.otherVariables
    for name in environment.keys.sorted() where name.hasPrefix("HERO_") && !names.contains(name) {
      // Warn only of a likely typo: an unknown variable whose name is close to that of a setting. Compare without the
      // `HERO_` prefix, which would make all names look alike.
      guard let near = suggestion(for: String(name.dropFirst(5)), among: known.map { String($0.name.dropFirst(5)) })
      else { continue }
      findings.warning("", "unknown setting; did you mean HERO_\(near)?", .environment(name))
    }
  }

  /// Known `HERO_…` variables that do not correspond to a configuration key, and so are never reported as typos.
  ///
  /// The program itself does not read `HERO_ADMIN`; configurations commonly refer to it as `env:HERO_ADMIN`.
  private static let otherVariables = [
    "HERO_CONFIG", "HERO_DATA_DIR", "HERO_NODE_NAME", "HERO_ENDPOINTS", "HERO_SECRET", "HERO_ADMIN",
    "HERO_CA_FILE", "HERO_TLS_CERTIFICATE", "HERO_TLS_KEY", "HERO_PROFILE", "HERO_PATIENCE",
    // A node sets these for its jobs, which may run this program too.
    "HERO_JOB_ID", "HERO_RUNNER", "HERO_NODE", "HERO_CALLER_ID", "HERO_CONTEXT_ID", "HERO_INDEX", "HERO_ITEM",
    "HERO_STEP", "HERO_CPUS", "HERO_MEMORY", "HERO_ATTEMPT", "HERO_NODE_ENDPOINT", "HERO_NODE_CA",
  ]

  private func apply(_ flag: FlagSetting, to tree: inout SettingNode) {
    let source = SettingSource.flag(flag.flag)
    let values = flag.values.map { SettingNode(.text($0), source: source) }
    let path = flag.path.split(separator: ".").map(String.init)
    tree.put(flag.isList ? SettingNode(.list(values), source: source) : values[values.count - 1], at: path[...])
  }

  private func resolveNodeName(_ setting: SettingNode?) -> (NodeName?, ConfigurationProblem?) {
    var source = SettingSource.builtIn
    var text = hostName() ?? "localhost"
    if let variable = environment["HERO_NODE_NAME"], !variable.isEmpty {
      (text, source) = (variable, .environment("HERO_NODE_NAME"))
    }
    if let setting, let name = setting.asString { (text, source) = (name, setting.source) }
    do throws(InvalidName) { return (try NodeName(text), nil) } catch {
      let message = "the node's name \(error.reason), got \(quoted(text))"
      return (nil, ConfigurationProblem(path: "", message: message, source: source))
    }
  }
}
