import Catalog
import Cluster
import EventLoop
import Gossip
import HTTPServer
import JobModel
import JobStoreSupport
import Logging
import SupervisorAPI

/// Every key of the configuration: its name, its type and the option that it fills, in the order of `config show`.
/// A key's default is the initial value of its option.
///
/// A key added here appears in docs/reference/configuration.md too; a test compares the two.
struct ConfigurationSchema {
  /// An entry of `runners` as parsed, with its path in the configuration for error messages.
  struct RunnerReading {
    var settings: RunnerSettings
    /// The node that the configuration prefers as the runner's owner, if any.
    var node: NodeName?
    var path: SettingPath
  }

  /// The merged settings of file, environment and flags, with secret references still unresolved.
  struct Reading {
    var cluster: ClusterConfiguration
    var clusterKeys: [SecretReference]
    var api: APIConfiguration
    var auth: AuthReading
    var secretKeys: [SecretReference]
    var store: StoreReading
    var executors: [ExecutorReading]
    var runners: [RunnerReading]
    var jobs: JobsConfiguration
    var retention: Retention
    var log: LogConfiguration
    var webhooks: [WebhookReading]
    var schedules: [Schedule]

    /// The API and encryption keys, by the path of their setting.
    var keySettings: [(String, [SecretReference])] {
      [
        ("auth.admin_secrets", auth.admin), ("auth.user_secrets", auth.user),
        ("auth.register_secrets", auth.register), ("cluster.keys", clusterKeys), ("secrets.keys", secretKeys),
      ]
    }
  }

  /// The section `auth`, with references to the keys of each scope.
  struct AuthReading {
    var configuration = AuthConfiguration()
    var admin: [SecretReference] = []
    var user: [SecretReference] = []
    var register: [SecretReference] = []
  }

  private static let secondsPerYear = 31_536_000.0

  /// All settings of the schema, collected by reading an empty configuration and recording each key that is asked for.
  static var known: [KnownSetting] {
    let findings = ConfigurationFindings(describesSchema: true)
    // Only the keys that get read matter here, so the node and the directory are placeholders.
    _ = read(.empty, node: .placeholder, directory: "", findings: findings)
    return findings.known
  }

  /// Reads a merged tree. An invalid value is reported to `findings` and replaced by its default.
  /// - Parameter directory: the data directory of `node`.
  static func read(_ tree: SettingNode, node: NodeName, directory: String, findings: ConfigurationFindings) -> Reading {
    var root = SettingReader(tree, findings: findings)
    defer { root.finish() }
    // The loader has already resolved `node` from this key.
    _ = root.optional("node_name", .string("a name") { _ in true })
    let (cluster, clusterKeys) = root.section("cluster") { readCluster(&$0, node: node, directory: directory) }
    return Reading(
      cluster: cluster, clusterKeys: clusterKeys,
      api: root.section("api", readAPI),
      auth: root.section("auth", readAuth),
      secretKeys: root.section("secrets") { $0.value("keys", .secrets("keys"), default: []) },
      store: StoreReading(in: &root, node: node),
      executors: root.entries("executors", what: "executors by name").compactMap(ExecutorReading.init),
      runners: root.elements("runners", what: "runners").compactMap(readRunner),
      jobs: root.section("jobs") { readJobs(&$0, node: node) },
      retention: root.section("retention", readRetention),
      log: root.section("log", readLog),
      webhooks: root.elements("webhooks", what: "webhooks").compactMap(WebhookReading.init),
      schedules: root.value("schedules", .schedules, default: []))
  }

  private static func readCluster(
    _ section: inout SettingReader, node: NodeName, directory: String
  ) -> (ClusterConfiguration, [SecretReference]) {
    var cluster = ClusterConfiguration(node: node, dataDirectory: directory, isConfigured: section.isPresent)
    section.fill(&cluster.options.cluster, "name", .label(1...128))
    section.fill(&cluster.listen, "listen", .listenAddress)
    cluster.advertise = section.optional("advertise", .peerAddress)
    let seeds: [HostPort] = section.value("seeds", .list(of: .peerAddress, what: "addresses as HOST:PORT"), default: [])
    cluster.options.seeds = seeds.map { ($0.host, $0.port) }
    section.fill(&cluster.options.zone, "zone", .label(0...64))
    section.fill(&cluster.labels, "labels", .list(of: .nodeLabel, what: "labels such as \"gpu\" or \"arch=arm64\""))
    cluster.options.settings = section.value("profile", .word, default: GossipProfile.lan).settings
    let keys = section.value("keys", .secrets("keys"), default: [])
    section.fill(&cluster.options.joinTimeout, "join_timeout_seconds", seconds: 0...3600)
    section.fill(&cluster.options.isolationLimit, "isolation_seconds", seconds: 10...86_400)
    cluster.tls = section.section("tls", readClusterTLS)
    return (cluster, keys)
  }

  private static func readAPI(_ section: inout SettingReader) -> APIConfiguration {
    var api = APIConfiguration()
    section.fill(&api.listen, "listen", .listenAddress)
    section.fill(&api.server.allowedHosts, "allowed_hosts", .list(of: .hostName, what: "host names"))
    section.fill(&api.server.corsOrigins, "cors_origins", .list(of: .origin, what: "origins or \"*\""))
    section.fill(
      &api.server.trustedProxies, "trusted_proxies", .list(of: .addressRange, what: "addresses or CIDR blocks"))
    section.fill(&api.server.maxRequestBytes, "max_request_bytes", .bytes(1024...(1 << 30)))
    section.fill(&api.maxResponseBytes, "max_response_bytes", .bytes(1024...(1 << 30)))
    // A key inside a body is unknown until the body is read, so the unauthenticated share must hold the largest message.
    let defaults = HTTPServerConfiguration()
    let headroom = defaults.maxUnauthenticatedBytes - defaults.maxRequestBytes
    let share = max(api.server.maxRequestBytes, api.maxResponseBytes, defaults.maxRequestBytes) + headroom
    api.server.maxBufferedBytes = max(defaults.maxBufferedBytes, 2 * share)
    section.fill(&api.server.maxBufferedBytes, "max_buffered_bytes", .bytes((32 << 20)...(1 << 40)))
    api.server.maxUnauthenticatedBytes = min(share, api.server.maxBufferedBytes / 2)
    section.fill(&api.maxBatch, "max_batch", .int(1...1_000_000))
    section.fill(&api.server.maxConnections, "max_connections", .int(1...1_000_000))
    api.dashboardURL = section.optional("dashboard_url", .webAddress)
    api.tls = section.section("tls", readTLS)
    return api
  }

  private static func readAuth(_ section: inout SettingReader) -> AuthReading {
    var auth = AuthReading()
    section.fill(&auth.admin, "admin_secrets", .secrets("secrets"))
    section.fill(&auth.user, "user_secrets", .secrets("secrets"))
    section.fill(&auth.register, "register_secrets", .secrets("secrets"))
    var open = OpenMethodsValue(setting: auth.configuration.openMethods)
    section.fill(&open, "open_methods", .openMethods)
    (auth.configuration.openMethods, auth.configuration.opensCoreReads) = (open.setting, open.opensCoreReads)
    let calls = SettingKind.int(1...1_000_000)
    auth.configuration.maxCallsPerSecond = section.optional("max_calls_per_second", calls)
    auth.configuration.maxCallsPerSecondPerCaller = section.optional("max_calls_per_second_per_caller", calls)
    return auth
  }

  /// Reads the paths of `cluster.tls` as written, possibly relative. If any is set, the first three are required.
  private static func readClusterTLS(_ section: inout SettingReader) -> ClusterTLSFiles? {
    let certificate = section.optional("certificate", .path)
    let key = section.optional("private_key", .path)
    let ca = section.optional("ca", .path)
    let crl = section.optional("crl", .path)
    let caKey = section.optional("ca_key", .path)
    if let certificate, let key, let ca {
      return ClusterTLSFiles(certificate: certificate, privateKey: key, ca: ca, crl: crl, caKey: caKey)
    }
    let all = [("certificate", certificate), ("private_key", key), ("ca", ca), ("crl", crl), ("ca_key", caKey)]
    if let given = all.first(where: { $0.1 != nil })?.0 {
      for (missing, value) in all.prefix(3) where value == nil { section.report(missing: missing, neededBy: given) }
    }
    return nil
  }

  /// Reads the paths of `api.tls` as written; `ReferenceResolver` makes them absolute later.
  private static func readTLS(_ section: inout SettingReader) -> TLSFiles? {
    let certificate = section.optional("certificate", .path)
    let key = section.optional("key", .path)
    let clientCA = section.optional("client_ca", .path)
    let clientCRL = section.optional("client_crl", .path)
    if clientCRL != nil, clientCA == nil { section.report(missing: "client_ca", neededBy: "client_crl") }
    switch (certificate, key) {
    case (let certificate?, let key?):
      return TLSFiles(certificate: certificate, key: key, clientCA: clientCA, clientCRL: clientCRL)
    case (nil, nil): if clientCA != nil { section.report(missing: "certificate", neededBy: "client_ca") }
    case (nil, _): section.report(missing: "certificate", neededBy: "key")
    case (_, nil): section.report(missing: "key", neededBy: "certificate")
    }
    return nil
  }

  private static func readRunner(_ entry: SettingReader) -> RunnerReading? {
    var entry = entry
    defer { entry.finish() }
    let name: RunnerName? = entry.required("name", .name)
    let queue: QueueName? = entry.optional("queue", .name)
    let node: NodeName? = entry.optional("node", .name)
    let runner = name ?? .placeholder
    var settings = RunnerSettings(name: runner, queue: queue ?? QueueName(trusted: runner.rawValue))
    entry.fill(&settings.workers, "workers", .word)
    let concurrency = SettingKind<Int>.int(1...RunnerSettings.maximumConcurrency)
    if settings.workers == .cluster {
      settings.concurrency = entry.optional("concurrency", concurrency) ?? 1
    } else {
      entry.fill(&settings.concurrency, "concurrency", concurrency)
    }
    settings.isSerial = settings.concurrency == 1 && entry.node["concurrency"]?.isNull == false
    let executors = SettingKind<[ExecutorName]>.list(of: .name, atLeast: 1, what: "names of executors")
    settings.executors = entry.optional("executors", executors).map(Set.init)
    entry.fill(&settings.onNodeLoss, "on_node_loss", .word)
    entry.fill(&settings.maxAttempts, "max_attempts", .int(JobOptions.attempts))
    settings.retryOn = entry.optional("retry_on", .list(of: .retryCondition, what: "job outcomes")).map(Set.init)
    settings.backoff = entry.section("backoff", readBackoff)
    entry.fill(&settings.defaultTimeoutSeconds, "default_timeout_seconds", .seconds(0...secondsPerYear))
    let lease = entry.value("lease_seconds", .wholeSeconds(JobLease.lengths), default: settings.leaseSeconds)
    if entry.has("lease_seconds") { settings.leaseSeconds = lease }
    settings.rate = entry.section("rate", readRate)
    let terms = SettingKind<[NodeTerm]>.list(
      of: .nodeTerm, what: "labels, such as \"gpu\", \"!spot\" or \"zone!=east\"")
    entry.fill(&settings.nodes.required, "require", terms)
    entry.fill(&settings.nodes.preferred, "prefer", terms)
    entry.fill(&settings.resources, "resources", .resourceRequest)
    entry.fill(&settings.maxResources, "max_resources", .resourceRequest)
    return name == nil ? nil : RunnerReading(settings: settings, node: node, path: entry.path)
  }

  private static func readRate(_ section: inout SettingReader) -> StartRate? {
    let starts = section.optional("starts", .int(StartRate.starts))
    let seconds = section.optional("seconds", .seconds(StartRate.spans))
    if starts == nil, seconds != nil { section.report(missing: "starts", neededBy: "seconds") }
    return starts.map { StartRate(starts: $0, seconds: seconds ?? 1) }
  }

  private static func readBackoff(_ section: inout SettingReader) -> Backoff {
    let kind = section.value("kind", .word, default: Backoff().kind)
    let seconds = section.value("seconds", .seconds(Backoff.delays), default: Backoff().seconds)
    var backoff = Backoff(kind: kind, seconds: seconds)
    section.fill(&backoff.factor, "factor", .number(Backoff.factors))
    section.fill(&backoff.maxSeconds, "max_seconds", .seconds(Backoff.delays))
    section.fill(&backoff.jitter, "jitter", .number(Backoff.jitters))
    return backoff
  }

  private static func readJobs(_ section: inout SettingReader, node: NodeName) -> JobsConfiguration {
    // `instance` marks the jobs' processes so that orphans can be found. The node or worker sets it when it starts.
    var jobs = JobsConfiguration(options: JobSettings(node: node, instance: ""))
    section.fill(&jobs.options.maxOutputBytes, "max_output_bytes", .bytes(0...(1 << 30)))
    section.fill(&jobs.options.fileLimits.bytes, "max_file_bytes", .bytes(0...(1 << 34)))
    section.fill(&jobs.options.fileLimits.count, "max_files", .int(0...100_000))
    section.fill(&jobs.options.uploadTime, "upload_seconds", seconds: 1...604_800)
    section.fill(&jobs.options.killGrace, "kill_grace_seconds", seconds: 0...3600)
    section.fill(&jobs.shutdownGrace, "drain_seconds", seconds: 0...86_400)
    section.fill(&jobs.controlGroups, "control_groups", .controlGroups)
    section.fill(&jobs.confines, "confine", .boolOrAuto)
    section.fill(&jobs.privatePaths, "private_paths", .list(of: .absolutePath, what: "absolute paths"))
    jobs.options.slots = section.optional("slots", .int(0...RunnerSettings.maximumConcurrency))
    section.fill(&jobs.options.resources, "resources", .nodeResources)
    section.fill(&jobs.options.hidesUnrequestedGPUs, "hide_unrequested_gpus", .bool)
    section.fill(&jobs.options.priorityAging, "priority_aging", .int(0...1_000_000))
    jobs.options.maxWaitingPerCaller = section.optional("max_waiting_per_caller", .int(1...1_000_000))
    jobs.options.maxWaitingBytesPerCaller = section.optional("max_waiting_bytes_per_caller", .bytes(1...(1 << 50)))
    jobs.options.maxRunningPerCaller = section.optional("max_running_per_caller", .int(1...1_000_000))
    return jobs
  }

  private static func readRetention(_ section: inout SettingReader) -> Retention {
    var retention = Retention()
    retention.interval = .seconds(TestDelays.capped(Int(retention.interval.components.seconds)))
    section.fill(&retention.days, "days", .days(0...36_500))
    section.fill(&retention.maximumJobs, "max_jobs", .int(1...(.max)))
    retention.maximumBytes = section.optional("max_bytes", .bytes(1...(1 << 50)))
    section.fill(&retention.events, "events", .int(1000...(.max)))
    return retention
  }

  private static func readLog(_ section: inout SettingReader) -> LogConfiguration {
    var log = LogConfiguration()
    section.fill(&log.level, "level", .word)
    section.fill(&log.format, "format", .word)
    log.auditFile = section.optional("audit_file", .string("a path"))
    log.outputFile = section.optional("output_file", .string("a path, or - for standard output"))
    section.fill(&log.outputFileMaxBytes, "output_file_max_bytes", .bytes(65_536...(1 << 40)))
    return log
  }
}

/// The values of `cluster.profile`: membership timing for a kind of network.
private enum GossipProfile: String, CaseIterable {
  case lan, wan, local

  var settings: GossipSettings {
    switch self {
    case .lan: .lan
    case .wan: .wan
    case .local: .local
    }
  }
}

extension Name {
  /// Stands in for a missing or invalid name, so that the remaining settings can still be validated.
  static var placeholder: Self { Self(trusted: "unnamed") }
}

extension SettingKind<AddressRange> {
  static let addressRange = simple(
    "an address or a CIDR block, such as \"127.0.0.1\" or \"10.0.0.0/8\"", show: { .string("\($0)") },
    parse: { node in node.asString.flatMap(AddressRange.init) })
}

extension SettingKind<NodeTerm> {
  /// A condition on a node's labels, by which a runner requires or prefers some nodes as its owner.
  static let nodeTerm = simple(
    "a label, such as \"gpu\", \"!spot\", \"arch=arm64\" or \"zone!=east\"", show: { .string($0.text) },
    parse: { node in node.asString.flatMap { NodeTerm($0) } })
}

/// The value of `auth.open_methods`.
struct OpenMethodsValue: Hashable, Sendable {
  let setting: OpenMethods.Setting
  var opensCoreReads = false

  fileprivate static let expected = "\"auto\", \"core_reads\", true or false"
}

extension SettingKind<OpenMethodsValue> {
  static let openMethods = SettingKind(
    expected: OpenMethodsValue.expected,
    read: { node, path, findings in
      if let bool = node.asBool { return OpenMethodsValue(setting: bool ? .always : .never) }
      switch node.asString {
      case "auto": return OpenMethodsValue(setting: .automatic)
      case "core_reads": return OpenMethodsValue(setting: .never, opensCoreReads: true)
      case "loopback":
        findings.warning(
          path, "\"loopback\" is a deprecated name for \"auto\", which requires a key once one is configured",
          node.source)
        return OpenMethodsValue(setting: .automatic)
      default:
        findings.problem(path, "expected \(OpenMethodsValue.expected), got \(node.shown)", node.source)
        return nil
      }
    },
    show: { value in
      if value.opensCoreReads { return .string("core_reads") }
      return value.setting == .automatic ? .string("auto") : .bool(value.setting == .always)
    })
}

extension SettingKind<JobsConfiguration.ControlGroups> {
  static let controlGroups = simple(
    "true, false or \"auto\"", show: { $0 == .whereAvailable ? .string("auto") : .bool($0 == .always) },
    parse: { node in
      if let bool = node.asBool { return bool ? .always : .never }
      return node.asString == "auto" ? .whereAvailable : nil
    })
}

extension SettingKind<Bool?> {
  /// `nil` stands for "auto".
  static let boolOrAuto = simple(
    "true, false or \"auto\"", show: { $0.map { .bool($0) } ?? .string("auto") },
    parse: { node -> Bool?? in node.asString == "auto" ? .some(nil) : node.asBool.map { .some($0) } })
}

extension SettingKind<String> {
  /// A file path, absolute or relative to the configuration file.
  static let path = string("the path of a file")

  /// A name or an address as the HTTP `Host` header carries it, with or without a port.
  static let hostName = string("a host name such as \"hero.example\" or \"hero.example:8082\", or \"*\"") {
    $0 == "*" || HostAuthority($0) != nil
  }

  /// A node label, as `name` or `name=value`.
  static let nodeLabel = string("a label such as \"gpu\" or \"arch=arm64\"") { NodeLabels.isLabel($0) }

  /// An origin as browsers send it: a scheme, a host, perhaps a port, no path.
  static let origin = string("an origin such as \"https://example.com\" or \"*\"") { origin in
    guard let scheme = ["http://", "https://"].first(where: origin.hasPrefix) else { return origin == "*" }
    let host = origin.dropFirst(scheme.count)
    return !host.isEmpty && !host.contains("/") && !host.contains(" ")
  }
}

extension SettingKind<[SecretReference]> {
  /// A list of secret references; `what` is their plural noun in error messages.
  static func secrets(_ what: String) -> SettingKind {
    .list(of: .secret, what: "\(what) (the literal, \"env:NAME\" or \"file:PATH\")")
  }
}
