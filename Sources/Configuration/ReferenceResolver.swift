import Glibc
import PostgresJobStore
import Supervisor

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
    return references.enumerated().flatMap { index, reference in
      let keys = secrets(reference, "\(setting)[\(index)]", source)
      if keys.contains(where: \.isTooShortForKey) {
        findings.problem(
          "\(setting)[\(index)]",
          "expected a key of at least \(Secret.minimumKeyBytes) bytes (\(reference)); `openssl rand -hex 32` makes one",
          source)
      }
      return keys
    }
  }

  /// Loads the cluster keys; on failure, reports the problems and returns no keys.
  func clusterKeys(_ references: [SecretReference]) -> ClusterKeys {
    let source = findings.source(of: "cluster.keys")
    do throws(ClusterKeys.Failure) {
      let (keys, warnings) = try ClusterKeys.load(
        references.map { $0.absolute(relativeTo: directory(of: source)) }, environment: environment)
      for warning in warnings { findings.warning("cluster.keys[\(warning.index)]", warning.reason, source) }
      return keys
    } catch {
      for problem in error.problems {
        report("cluster.keys[\(problem.index)]", problem.reason, source, mayWorkElsewhere: problem.isMissing)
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
      let url = secrets(reference, setting, reading.source).first
      if let problem = ClientLibrary.problem {
        report(setting, problem, reading.source, mayWorkElsewhere: true)
      } else if let url, let problem = ConnectionString.problem(with: url.reveal()) {
        findings.problem(setting, "expected a connection string of libpq: \(problem)", reading.source)
      }
      let source = reference.absolute(relativeTo: directory(of: findings.source(of: setting)))
      return .postgres(PostgresConfiguration(url: url ?? Secret(""), source: source, options: options))
    }
  }

  /// Loads a webhook's signing secrets and makes the path of its CA file absolute.
  func webhook(_ hook: WebhookReading) -> WebhookConfiguration {
    let setting = "\(hook.path + "secret")"
    let secrets = secrets(hook.secret, setting, findings.source(of: setting))
    if secrets.contains(where: \.isTooShortForKey) {
      findings.problem(setting, "expected a secret of at least \(Secret.minimumKeyBytes) bytes (\(hook.secret))")
    }
    var options = hook.options
    options.authorities = options.authorities.map { absolute($0, "\(hook.path + "ca_file")") }
    return WebhookConfiguration(options: options, secrets: secrets)
  }

  /// Returns the absolute paths of all secrets referenced as `file:`.
  func keyFiles(_ reading: ConfigurationSchema.Reading) -> [String] {
    var settings = reading.keySettings
    if case .postgres(let url, _) = reading.store.choice { settings.append(("store.postgres.url", [url])) }
    settings += reading.webhooks.map { ("\($0.path + "secret")", [$0.secret]) }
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
    do throws(TLSFileFailure) {
      let loaded = try files.load(for: name.rawValue)
      warn(loaded.warnings, loaded.validity, of: files.certificate, "cluster.tls.certificate")
    } catch {
      // Each node has its own certificate, and a check on another machine cannot know which node it is for.
      for problem in error.problems { report(problem.setting, problem.reason, mayWorkElsewhere: true) }
    }
    return files
  }

  /// Validates the `api.tls` files and returns their absolute paths.
  func apiTLS(_ files: TLSFiles?) -> TLSFiles? {
    guard var files else { return nil }
    files.certificate = absolute(files.certificate, "api.tls.certificate")
    files.key = absolute(files.key, "api.tls.key")
    files.clientCA = files.clientCA.map { absolute($0, "api.tls.client_ca") }
    files.clientCRL = files.clientCRL.map { absolute($0, "api.tls.client_crl") }
    do throws(TLSFileFailure) {
      let loaded = try files.load()
      warn(loaded.warnings, loaded.validity, of: files.certificate, "api.tls.certificate")
    } catch {
      for problem in error.problems { report(problem.setting, problem.reason, mayWorkElsewhere: problem.isMissing) }
    }
    return files
  }

  private func secrets(_ reference: SecretReference, _ setting: String, _ source: SettingSource) -> [Secret] {
    do throws(SecretReference.Failure) {
      let resolution = try reference.resolve(relativeTo: directory(of: source), environment: environment)
      if let warning = resolution.warning { findings.warning(setting, warning, source) }
      return resolution.secrets
    } catch {
      report(setting, error.reason, source, mayWorkElsewhere: error.isMissing)
      return []
    }
  }

  private func warn(_ warnings: [TLSFileProblem], _ validity: CertificateValidity, of file: String, _ setting: String) {
    for warning in warnings { findings.warning(warning.setting, warning.reason) }
    if let warning = validity.warning(at: Int64(time(nil))) { findings.warning(setting, "\(file): \(warning)") }
  }

  /// Reports an error, or only a warning if the setting may work on another machine and `missingSecrets` allows that.
  private func report(_ setting: String, _ reason: String, _ source: SettingSource? = nil, mayWorkElsewhere: Bool) {
    if mayWorkElsewhere, missingSecrets == .areWarnings { return findings.warning(setting, reason, source) }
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
