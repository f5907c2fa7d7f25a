import Glibc
import JSONRPC
import PostgresJobStore
import Supervisor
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
  /// How to report `env:` and `file:` secrets that are missing.
  package enum MissingSecrets { case areProblems, areWarnings }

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
  }

  /// Reads, merges and validates all layers.
  /// - Throws: all problems found.
  package func load() throws(ConfigurationError) -> Loaded {
    let findings = ConfigurationFindings()
    let contents = try fileContents()
    var tree = try fileTree(contents)
    if appliesEnvironment { applyEnvironment(to: &tree, findings) }
    for flag in flags where !flag.values.isEmpty { apply(flag, to: &tree) }

    let directory = DataDirectory.absolute(dataDirectory ?? DataDirectory.standard(environment: environment))
    let (name, nameProblem) = resolveNodeName()
    let reading = ConfigurationSchema.read(tree, node: name ?? .placeholder, directory: directory, findings: findings)
    ConfigurationChecks.run(reading, findings)
    if let contents { ConfigurationChecks.checkLiteralKeys(reading, in: contents, findings) }
    if let nameProblem { findings.problem("", nameProblem.message, nameProblem.source) }

    func resolve(_ references: [SecretReference], _ path: String) -> [Secret] {
      let source = findings.source(of: path)
      return references.enumerated().flatMap { index, reference in
        let keys = self.resolve(reference, "\(path)[\(index)]", source, findings)
        if keys.contains(where: \.isShorterThanKeys) {
          findings.problem(
            "\(path)[\(index)]",
            "expected a key of at least \(Secret.minimumKeyBytes) bytes (\(reference)); `openssl rand -hex 32` makes one",
            source)
        }
        return keys
      }
    }
    var cluster = reading.cluster
    cluster.keys = loadKeys(reading.clusterKeys, findings)
    cluster.tls = checkClusterTLS(reading.cluster.tls, name, findings)
    var api = reading.api
    api.tls = checkTLS(reading.api.tls, findings)
    var auth = reading.auth.configuration
    auth.adminSecrets = resolve(reading.auth.admin, "auth.admin_secrets")
    auth.userSecrets = resolve(reading.auth.user, "auth.user_secrets")
    auth.registerSecrets = resolve(reading.auth.register, "auth.register_secrets")
    let store: StoreConfiguration =
      switch reading.store.choice {
      case .sqlite(let path): .sqlite(path: absolutePath(path, relativeTo: directory))
      case .postgres(let url, let options):
        .postgres(
          PostgresConfiguration(
            url: databaseURL(url, reading.store.source, findings),
            source: url.absolute(relativeTo: self.directory(of: findings.source(of: "store.postgres.url"))),
            options: options))
      }

    for executor in reading.executors {
      let path = "executors.\(executor.configuration.name).pass_env"
      for variable in executor.passedVariables where unreadableVariables.contains(variable.rawValue) {
        findings.problem(path, "the value of \(variable.rawValue) is not UTF-8", findings.source(of: path))
      }
    }
    let webhooks = reading.webhooks.map { self.resolve($0, findings) }
    guard findings.problems.isEmpty, let name else {
      throw ConfigurationError(problems: findings.problems, warnings: findings.warnings)
    }
    var preferredNodes: [QueueName: NodeName] = [:]
    for runner in reading.runners where runner.node != nil { preferredNodes[runner.settings.queue] = runner.node }
    var log = reading.log
    log.auditFile = log.auditFile.map { absolutePath($0, relativeTo: directory) }
    let configuration = NodeConfiguration(
      nodeName: name, dataDirectory: directory, file: file, cluster: cluster, api: api, auth: auth,
      store: store, executors: reading.executors.map { $0.resolved(environment) },
      runners: reading.runners.map(\.settings), preferredNodes: preferredNodes,
      jobs: reading.jobs, retention: reading.retention, log: log, webhooks: webhooks, schedules: reading.schedules,
      keyFiles: keyFiles(reading, findings))
    return Loaded(configuration: configuration, warnings: findings.warnings, effective: findings.effective)
  }

  /// The file, if one is named.
  private func fileContents() throws(ConfigurationError) -> FileBytes? {
    guard let file else { return nil }
    do throws(FileBytes.Failure) { return try .read(file, limit: 16 << 20) } catch {
      throw failure("cannot read the configuration: \(error.reason)", of: file)
    }
  }

  private func fileTree(_ contents: FileBytes?) throws(ConfigurationError) -> SettingNode {
    guard let file, let contents else { return SettingNode(.object([]), source: .builtIn) }
    do throws(JSONParseError) {
      return SettingNode(try JSON.parse(contents.bytes), source: .file(file))
    } catch {
      throw failure("not valid JSON: \(error)", of: file)
    }
  }

  private func failure(_ message: String, of file: String) -> ConfigurationError {
    ConfigurationError(problems: [ConfigurationProblem(path: "", message: message, source: .file(file))])
  }

  private func applyEnvironment(to tree: inout SettingNode, _ findings: ConfigurationFindings) {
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
      guard let near = suggestion(for: String(name.dropFirst(5)), among: known.map { String($0.name.dropFirst(5)) })
      else { continue }
      findings.warning("", "sets nothing; did you mean HERO_\(near)?", .environment(name))
    }
  }

  /// Variables with a meaning of their own, which set no key of the file.
  private static let otherVariables = [
    "HERO_CONFIG", "HERO_DATA_DIR", "HERO_NODE_NAME", "HERO_ENDPOINTS", "HERO_SECRET", "HERO_ADMIN",
    "HERO_CA_FILE", "HERO_TLS_CERTIFICATE", "HERO_TLS_KEY",
    // A node sets these for its jobs, which may run this program too.
    "HERO_JOB_ID", "HERO_RUNNER", "HERO_NODE", "HERO_CALLER_ID", "HERO_CONTEXT_ID",
  ]

  private func apply(_ flag: FlagSetting, to tree: inout SettingNode) {
    let source = SettingSource.flag(flag.flag)
    let values = flag.values.map { SettingNode(.text($0), source: source) }
    let path = flag.path.split(separator: ".").map(String.init)
    tree.put(flag.isList ? SettingNode(.list(values), source: source) : values[values.count - 1], at: path[...])
  }

  private func resolveNodeName() -> (NodeName?, ConfigurationProblem?) {
    var source = SettingSource.builtIn
    var text = hostName()
    if let variable = environment["HERO_NODE_NAME"], !variable.isEmpty {
      (text, source) = (variable, .environment("HERO_NODE_NAME"))
    }
    if let nodeName { (text, source) = (nodeName, .flag("--name")) }
    do throws(InvalidName) { return (try NodeName(text), nil) } catch {
      let message = "the node's name \(error.reason), got \(quoted(text))"
      return (nil, ConfigurationProblem(path: "", message: message, source: source))
    }
  }

  private func hostName() -> String {
    var buffer = [CChar](repeating: 0, count: 256)
    guard gethostname(&buffer, buffer.count - 1) == 0, buffer[0] != 0 else { return "localhost" }
    return String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
  }

  private func resolve(
    _ reference: SecretReference, _ path: String, _ source: SettingSource, _ findings: ConfigurationFindings
  ) -> [Secret] {
    do throws(SecretReference.Failure) {
      let resolution = try reference.resolve(relativeTo: directory(of: source), environment: environment)
      if let warning = resolution.warning { findings.warning(path, warning, source) }
      return resolution.secrets
    } catch {
      if error.isAbsence {
        missing(path, error.reason, source, findings)
      } else {
        findings.problem(path, error.reason, source)
      }
      return []
    }
  }

  private func resolve(_ hook: WebhookReading, _ findings: ConfigurationFindings) -> WebhookConfiguration {
    let path = "\(hook.path + "secret")"
    let source = findings.source(of: path)
    let secrets = resolve(hook.secret, path, source, findings)
    if secrets.contains(where: \.isShorterThanKeys) {
      findings.problem(path, "expected a secret of at least \(Secret.minimumKeyBytes) bytes (\(hook.secret))", source)
    }
    let directory = directory(of: findings.source(of: "\(hook.path + "ca_file")"))
    var options = hook.options
    options.authorities = options.authorities.map { absolutePath($0, relativeTo: directory) }
    return WebhookConfiguration(options: options, secrets: secrets)
  }

  private func keyFiles(_ reading: ConfigurationSchema.Reading, _ findings: ConfigurationFindings) -> [String] {
    var settings = reading.keySettings
    if case .postgres(let url, _) = reading.store.choice { settings.append(("store.postgres.url", [url])) }
    settings += reading.webhooks.map { ("\($0.path + "secret")", [$0.secret]) }
    return settings.flatMap { setting, references in
      let directory = directory(of: findings.source(of: setting))
      return references.compactMap { reference in
        if case .file(let path) = reference.absolute(relativeTo: directory) { path } else { nil }
      }
    }
  }

  /// Returns the database connection string, empty if it cannot be resolved. Error messages never include it.
  private func databaseURL(
    _ reference: SecretReference, _ source: SettingSource, _ findings: ConfigurationFindings
  ) -> Secret {
    let path = "store.postgres.url"
    guard let url = resolve(reference, path, source, findings).first else { return Secret("") }
    if let problem = ConnectionString.problem(with: url.reveal()) {
      findings.problem(path, "expected a connection string of libpq: \(problem)", source)
    }
    return url
  }

  /// Loads the cluster keys; on failure, reports the problems and returns no keys.
  private func loadKeys(_ references: [SecretReference], _ findings: ConfigurationFindings) -> ClusterKeys {
    let source = findings.source(of: "cluster.keys")
    let directory = directory(of: source)
    do throws(ClusterKeys.Failure) {
      let (keys, warnings) = try ClusterKeys.load(
        references.map { $0.absolute(relativeTo: directory) }, environment: environment)
      for warning in warnings { findings.warning("cluster.keys[\(warning.index)]", warning.reason, source) }
      return keys
    } catch {
      for problem in error.problems {
        let path = "cluster.keys[\(problem.index)]"
        if problem.isAbsence {
          missing(path, problem.reason, source, findings)
        } else {
          findings.problem(path, problem.reason, source)
        }
      }
      return .empty
    }
  }

  /// Validates the `cluster.tls` files and returns their absolute paths.
  private func checkClusterTLS(
    _ files: ClusterTLSFiles?, _ name: NodeName?, _ findings: ConfigurationFindings
  ) -> ClusterTLSFiles? {
    guard var files, let name else { return nil }
    func absolute(_ path: String, _ setting: String) -> String {
      absolutePath(path, relativeTo: directory(of: findings.source(of: "cluster.tls.\(setting)")))
    }
    files.certificate = absolute(files.certificate, "certificate")
    files.privateKey = absolute(files.privateKey, "private_key")
    files.ca = absolute(files.ca, "ca")
    files.crl = files.crl.map { absolute($0, "crl") }
    do throws(TLSFileFailure) {
      let loaded = try files.load(for: name.rawValue)
      warn(loaded.warnings, loaded.validity, of: files.certificate, "cluster.tls.certificate", findings)
    } catch {
      // Each node has its own certificate, and a check on another machine cannot know which node it is for.
      refuse(error, mayBeForAnotherMachine: missingSecrets == .areWarnings, findings)
    }
    return files
  }

  /// Validates the `api.tls` files and returns their absolute paths.
  private func checkTLS(_ files: TLSFiles?, _ findings: ConfigurationFindings) -> TLSFiles? {
    guard var files else { return nil }
    func absolute(_ path: String, _ setting: String) -> String {
      absolutePath(path, relativeTo: directory(of: findings.source(of: "api.tls.\(setting)")))
    }
    files.certificate = absolute(files.certificate, "certificate")
    files.key = absolute(files.key, "key")
    files.clientCA = files.clientCA.map { absolute($0, "client_ca") }
    files.clientCRL = files.clientCRL.map { absolute($0, "client_crl") }
    do throws(TLSFileFailure) {
      let loaded = try files.load()
      warn(loaded.warnings, loaded.validity, of: files.certificate, "api.tls.certificate", findings)
    } catch {
      refuse(error, findings)
    }
    return files
  }

  private func warn(
    _ warnings: [TLSFileProblem], _ validity: CertificateValidity, of file: String, _ setting: String,
    _ findings: ConfigurationFindings
  ) {
    var warnings = warnings
    if let warning = validity.warning(at: Int64(time(nil))) {
      warnings.append(TLSFileProblem(setting: setting, reason: "\(file): \(warning)"))
    }
    for warning in warnings {
      findings.warning(warning.setting, warning.reason, findings.source(of: warning.setting))
    }
  }

  /// - Parameter mayBeForAnotherMachine: whether the files may be meant for another machine.
  private func refuse(
    _ failure: TLSFileFailure, mayBeForAnotherMachine: Bool = false, _ findings: ConfigurationFindings
  ) {
    for problem in failure.problems {
      let source = findings.source(of: problem.setting)
      if problem.isAbsence || mayBeForAnotherMachine {
        missing(problem.setting, problem.reason, source, findings)
      } else {
        findings.problem(problem.setting, problem.reason, source)
      }
    }
  }

  /// A path in the file is relative to the file, so that the two can be moved together.
  private func directory(of source: SettingSource) -> String {
    guard case .file(let path) = source else { return DataDirectory.workingDirectory }
    let absolute = DataDirectory.absolute(path)
    let directory = String(absolute[..<(absolute.lastIndex(of: "/") ?? absolute.startIndex)])
    return directory.isEmpty ? "/" : directory
  }

  private func missing(
    _ path: String, _ reason: String, _ source: SettingSource, _ findings: ConfigurationFindings
  ) {
    switch missingSecrets {
    case .areProblems: findings.problem(path, reason, source)
    case .areWarnings: findings.warning(path, reason, source)
    }
  }
}

extension ExecutorReading {
  /// Returns the executor with its `pass_env` variables added; its own `env` takes precedence.
  func resolved(_ environment: [String: String]) -> ExecutorConfiguration {
    var result = configuration
    for name in passedVariables where result.environment[name] == nil {
      if let value = environment[name.rawValue] { result.environment[name] = value }
    }
    return result
  }
}
