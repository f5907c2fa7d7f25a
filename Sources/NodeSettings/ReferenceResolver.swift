import Execution
import Glibc
import JobModel
import PostgresJobStore

/// Resolves what settings refer to (secrets, cluster keys and TLS files), and reports problems to `findings`.
///
/// A path in the configuration file is relative to that file, so that the two can be moved together. A path from any
/// other layer is relative to the working directory.
struct ReferenceResolver {
  /// The variables of this process, for `env:NAME`.
  let environment: [String: String]
  let missingSecrets: ConfigurationLoader.MissingSecrets
  let findings: ConfigurationFindings

  /// Loads the API keys of one scope and checks their length.
  func apiKeys(_ references: [SecretReference], _ setting: String) -> [Secret] {
    let source = findings.source(of: setting)
    // A client may send a variable's value as it is, such as with a final newline, so that spelling is valid too.
    var untrimmed: [Secret] = []
    let found = references.enumerated().flatMap { index, reference -> [Secret] in
      let keys = secrets(reference, "\(setting)[\(index)]", source)
      if keys.contains(where: \.isTooShortForKey) {
        findings.problem(
          "\(setting)[\(index)]",
          "expected a key of at least \(KeyText.minimumBytes) bytes (\(reference)); generate one with `openssl rand -hex 32`",
          source)
      }
      if !keys.isEmpty, let value = reference.value(in: environment), !keys.contains(value) { untrimmed.append(value) }
      return keys
    }
    return found + untrimmed
  }

  /// Replaces `UserClusterKey.reference` by its file; on failure, reports the problem and leaves it out.
  func withUserKey(_ references: [SecretReference], _ setting: String) -> [SecretReference] {
    references.enumerated().compactMap { index, reference in
      guard reference == UserClusterKey.reference else { return reference }
      do throws(SecretReference.Failure) { return try UserClusterKey.file(environment: environment) } catch {
        report("\(setting)[\(index)]", error.reason, findings.source(of: setting), mayWorkElsewhere: true)
        return nil
      }
    }
  }

  /// Loads encryption keys; on failure, reports the problems and returns no keys.
  func encryptionKeys(_ references: [SecretReference], _ setting: String) -> ClusterKeys {
    let source = findings.source(of: setting)
    do throws(ClusterKeys.Failure) {
      let (keys, warnings) = try ClusterKeys.load(
        references.map { $0.absolute(relativeTo: directory(of: source)) }, environment: environment)
      for warning in warnings { findings.warning("\(setting)[\(warning.index)]", warning.reason, source) }
      return keys
    } catch {
      for problem in error.problems {
        report("\(setting)[\(problem.index)]", problem.reason, source, mayWorkElsewhere: problem.isMissing)
      }
      return .empty
    }
  }

  /// Resolves the SQLite path or the PostgreSQL connection string. If the secret that holds the connection string is
  /// missing, the string is empty. It never appears in a message, because it may contain a password.
  func store(_ reading: StoreReading, dataDirectory: String) -> StoreConfiguration {
    switch reading.choice {
    case .sqlite(let path): return .sqlite(path: absolutePath(path, relativeTo: dataDirectory))
    case .postgres(let reference, let options):
      let setting = "store.postgres.url"
      let lines = secrets(reference, setting, findings.source(of: setting))
      let url = lines.first
      if lines.count > 1 {
        findings.warning(
          setting, "only the first of \(lines.count) lines is used; put the connection string on one line")
      }
      if let problem = ClientLibrary.problem {
        report(setting, problem, reading.source, mayWorkElsewhere: true)
      } else if let url, let problem = ConnectionString.problem(with: url.reveal()) {
        findings.problem(setting, "expected a libpq connection string: \(problem)", reading.source)
      }
      let source = reference.absolute(relativeTo: directory(of: findings.source(of: setting)))
      return .postgres(PostgresConfiguration(url: url ?? Secret(""), source: source, options: options))
    }
  }

  /// Loads a webhook's URL and signing secrets, and makes the path of its CA file absolute.
  func webhook(_ hook: WebhookReading) -> WebhookConfiguration {
    let setting = "\(hook.path + "secret")"
    let secrets = hook.secret.map { self.secrets($0, setting, findings.source(of: setting)) } ?? []
    if let reference = hook.secret, secrets.contains(where: \.isTooShortForKey) {
      findings.problem(setting, "expected a secret of at least \(KeyText.minimumBytes) bytes (\(reference))")
    }
    hook.checkForm(of: secrets, findings)
    var options = hook.options
    let urlSetting = "\(hook.path + "url")"
    let urls = self.secrets(hook.url, urlSetting, findings.source(of: urlSetting)).map { $0.reveal() }
    if urls.count > 1 || !urls.allSatisfy(WebhookReading.isWebAddress) {
      findings.problem(
        urlSetting, "expected a URL such as \"https://example.com/hook\"; for mail, use `webhook create`")
    }
    options.url = urls.first ?? ""
    options.authorities = options.authorities.map { absolute($0, "\(hook.path + "ca_file")") }
    return WebhookConfiguration(options: options, secrets: secrets)
  }

  /// Returns an executor with the values of its `env` and `pass_env` variables; `env` takes precedence.
  /// - Parameter unreadable: the variables of this process that are not valid UTF-8.
  func executor(_ reading: ExecutorReading, unreadable: Set<String>) -> ExecutorConfiguration {
    var executor = reading.configuration
    for name in reading.passedVariables {
      if unreadable.contains(name.rawValue) {
        findings.problem("executors.\(executor.name).pass_env", "the value of \(name.rawValue) is not UTF-8")
      }
      executor.environment[name] = environment[name.rawValue]
    }
    for (name, reference) in reading.variables {
      let setting = "\(reading.variablesSetting).\(name.rawValue)"
      let source = findings.source(of: reading.variablesSetting)
      if case .environment(let variable) = reference, unreadable.contains(variable) {
        findings.problem(setting, "the value of \(variable) is not UTF-8", source)
      } else {
        executor.environment[name] = value(of: reference, setting, source)
      }
    }
    return executor
  }

  /// Returns a variable's value. Unlike a key, it may have several lines or begin with `#`, so a file loses only its
  /// final line ending.
  private func value(of reference: SecretReference, _ setting: String, _ source: SettingSource) -> String? {
    if case .literal(let secret) = reference { return secret.reveal() }
    do throws(SecretReference.Failure) {
      let (text, warning) = try reference.read(relativeTo: directory(of: source), environment: environment)
      if let warning { findings.warning(setting, warning, source) }
      guard case .file = reference else { return text }
      let value = text.last?.isNewline == true ? String(text.dropLast()) : text
      guard !value.isEmpty else { throw SecretReference.Failure(reason: "\(reference.place) is empty") }
      return value
    } catch {
      report(
        setting, error.reason, source,
        mayWorkElsewhere: error.isMissing && missingSecrets != .areWarningsExceptInExecutors)
      return nil
    }
  }

  /// Returns the absolute paths of all secrets referenced as `file:`.
  func keyFiles(_ reading: ConfigurationSchema.Reading) -> [String] {
    var settings = reading.keySettings
    if case .postgres(let url, _) = reading.store.choice { settings.append(("store.postgres.url", [url])) }
    settings += reading.webhooks.map { ("\($0.path + "secret")", [$0.secret].compactMap(\.self)) }
    settings += reading.webhooks.map { ("\($0.path + "url")", [$0.url]) }
    settings += reading.executors.map { ($0.variablesSetting, $0.variables.map(\.value)) }
    return settings.flatMap { setting, references in
      references.compactMap { if case .file(let path) = $0 { absolute(path, setting) } else { nil } }
    }
  }

  /// Validates the `cluster.tls` files and returns their absolute paths.
  func clusterTLS(_ files: ClusterTLSFiles?, for name: NodeName?) -> ClusterTLSFiles? {
    guard var files, let name else { return nil }
    files.certificate = absolute(files.certificate, "cluster.tls.certificate")
    files.privateKey = absolute(files.privateKey, "cluster.tls.private_key")
    files.ca = absolute(files.ca, "cluster.tls.ca")
    files.crl = files.crl.map { absolute($0, "cluster.tls.crl") }
    files.caKey = files.caKey.map { absolute($0, "cluster.tls.ca_key") }
    do throws(TLSFileFailure) {
      let loaded = try files.load(for: name.rawValue)
      warn(
        loaded.warnings, files.caKey == nil ? loaded.validity : nil, of: files.certificate, "cluster.tls.certificate")
    } catch {
      // Each node has its own certificate, and a check on another machine cannot know which node it is for.
      for problem in error.problems { report(problem.setting, problem.reason, mayWorkElsewhere: true) }
    }
    return files
  }

  /// Validates the `api.tls` files and returns their absolute paths.
  /// - Parameter renewed: the certificate that the node renews itself, whose expiry needs no warning.
  func apiTLS(_ files: TLSFiles?, renewed: String?) -> TLSFiles? {
    guard var files else { return nil }
    files.certificate = absolute(files.certificate, "api.tls.certificate")
    files.key = absolute(files.key, "api.tls.key")
    files.clientCA = files.clientCA.map { absolute($0, "api.tls.client_ca") }
    files.clientCRL = files.clientCRL.map { absolute($0, "api.tls.client_crl") }
    do throws(TLSFileFailure) {
      let loaded = try files.load()
      warn(
        loaded.warnings, files.certificate == renewed ? nil : loaded.validity, of: files.certificate,
        "api.tls.certificate")
    } catch {
      for problem in error.problems { report(problem.setting, problem.reason, mayWorkElsewhere: problem.isMissing) }
    }
    return files
  }

  private func secrets(_ reference: SecretReference, _ setting: String, _ source: SettingSource) -> [Secret] {
    if reference.resemblesReference {
      findings.warning(
        setting, #"this text is used as the secret itself; write "file:PATH" or "env:NAME" to refer to one"#, source)
    }
    do throws(SecretReference.Failure) {
      let resolution = try reference.resolve(relativeTo: directory(of: source), environment: environment)
      if let warning = resolution.warning { findings.warning(setting, warning, source) }
      return resolution.secrets
    } catch {
      report(setting, error.reason, source, mayWorkElsewhere: error.isMissing)
      return []
    }
  }

  private func warn(_ warnings: [TLSFileProblem], _ validity: CertificateValidity?, of file: String, _ setting: String)
  {
    for warning in warnings { findings.warning(warning.setting, warning.reason) }
    if let warning = validity?.warning(at: Int64(time(nil))) { findings.warning(setting, "\(file): \(warning)") }
  }

  /// Reports an error, or only a warning if the setting may work on another machine and `missingSecrets` allows that.
  private func report(_ setting: String, _ reason: String, _ source: SettingSource? = nil, mayWorkElsewhere: Bool) {
    if mayWorkElsewhere, missingSecrets != .areProblems { return findings.warning(setting, reason, source) }
    findings.problem(setting, reason, source)
  }

  private func absolute(_ path: String, _ setting: String) -> String {
    absolutePath(path, relativeTo: directory(of: findings.source(of: setting)))
  }

  /// Returns the base directory for relative paths that `source` supplied.
  private func directory(of source: SettingSource) -> String {
    guard case .file(let path) = source else { return DataDirectory.workingDirectory }
    let absolute = DataDirectory.absolute(path)
    let directory = String(absolute[..<(absolute.lastIndex(of: "/") ?? absolute.startIndex)])
    return directory.isEmpty ? "/" : directory
  }
}
