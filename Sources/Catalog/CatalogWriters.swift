import EventLoop
import Gossip
import JSONRPC
import JobModel

/// The one writer of each kind of definition. They throw their own refusals as `JSONRPCError`, and pass on the host's
/// `SupervisorError`.
package struct CatalogWriters: Sendable {
  package let records: RecordWriter
  package let runners: RunnerWriter
  package let releases: ReleaseWriter
  package let plans: PlanRecords
  package let runnerDefaults: RunnerDefaultsWriter
  package let schedules: ScheduleWriter
  package let secrets: SecretWriter
  package let services: ServiceWriter
  package let templates: TemplateWriter
  package let webhooks: WebhookWriter
  private let tenures: TenureWriter

  package init(host: any CatalogHost, records: RecordWriter, vault: SecretVault, keys: any LimitedKeys) {
    self.records = records
    tenures = TenureWriter(host: host, records: records, keys: keys)
    secrets = SecretWriter(host: host, records: records, vault: vault)
    services = ServiceWriter(host: host, records: records, vault: vault)
    plans = PlanRecords(host: host, records: records)
    releases = ReleaseWriter(host: host, services: services, secrets: secrets, plans: plans)
    runners = RunnerWriter(host: host, records: records, secrets: secrets, releases: releases, tenures: tenures)
    runnerDefaults = RunnerDefaultsWriter(host: host, records: records)
    schedules = ScheduleWriter(host: host, records: records)
    templates = TemplateWriter(host: host, records: records, schedules: schedules, tenures: tenures)
    webhooks = WebhookWriter(host: host, records: records, vault: vault)
  }

  /// Returns writers that change nothing unless another record satisfies a condition.
  func fenced(by subject: Record.Subject, _ holds: @escaping @Sendable (Record?) -> Bool) -> CatalogWriters {
    var fenced = records
    fenced.fence = (subject, holds)
    return CatalogWriters(host: tenures.host, records: fenced, vault: secrets.vault, keys: tenures.keys)
  }

  /// The creation time that gives a new key its rights to these templates and runners.
  package func timeOfKey(templates: [TemplateName], runners: [RunnerName]) async -> Timestamp {
    await tenures.creationTime(templates: templates, runners: runners)
  }

  /// Describes a writer's error for the log.
  package static func reason(for error: any Error) -> String {
    (error as? JSONRPCError).map { $0.data?["reason"]?.stringValue ?? $0.message } ?? "\(error)"
  }
}

/// The running cluster, as far as definitions depend on it. `RunnerRegistry` implements and documents it.
package protocol CatalogHost: Actor {
  nonisolated var loop: EventLoop { get }
  nonisolated var catalog: CatalogDirectory { get }
  nonisolated var schedules: ScheduleDirectory { get }
  nonisolated var scheduleTime: Int64 { get }
  nonisolated var hasPeers: Bool { get }
  var unreadiness: String? { get async }
  var list: [RunnerName] { get }
  nonisolated var sizedRunners: [RunnerName] { get }

  nonisolated func settings(of name: RunnerName, queue: QueueName, overrides: RunnerOverrides) -> RunnerSettings
  nonisolated func queue(of name: RunnerName) -> QueueName?
  nonisolated func isConfigured(_ name: RunnerName, queue: QueueName) -> Bool
  nonisolated func isMember(_ name: NodeName) -> Bool
  nonisolated func wasRemoved(_ name: RunnerName) -> Bool
  nonisolated func firing(forResuming name: ScheduleName) -> Firing?
  /// The settings in force on the node that owns a runner; `nil` if it does not respond.
  func ownersSettings(of name: RunnerName) async -> RunnerOverrides?
  func configuredRunners() async throws(SupervisorError) -> Set<RunnerName>
  func webhookNames() async -> Set<String>
  func isStopped(runner name: RunnerName) async -> Bool
  func unfinishedJobs(of name: RunnerName) async throws(SupervisorError) -> String?
  func problem(of job: Job, queue: QueueName, overrides: RunnerOverrides) async -> String?
  func missingExecutor(of job: Job, queue: QueueName, overrides: RunnerOverrides) async -> String?
  nonisolated func checkRefusal(of job: Job, queue: QueueName, overrides: RunnerOverrides) -> String?
  nonisolated func shedsExecutors(of name: RunnerName, queue: QueueName) -> Bool
  func exemptExecutors() async -> ExemptExecutors?
  nonisolated func requireJoined() throws(SupervisorError)
  func members(lacking feature: ClusterFeature) async throws(SupervisorError) -> [Member]
  func register(_ name: RunnerName, queue: QueueName, overrides: RunnerOverrides) async throws(SupervisorError)
  func remove(_ name: RunnerName) async throws(SupervisorError)
  func changeDeployment(of name: RunnerName, _ edit: @Sendable (inout Deployment) throws(JSONRPCError) -> Void)
    async throws -> Deployment
}

extension CatalogHost {
  nonisolated func size(of name: RunnerName, queue: QueueName, overrides: RunnerOverrides) -> ResourceAmounts? {
    settings(of: name, queue: queue, overrides: overrides).size
  }

  /// Throws while this node may not know all runners.
  func requireReady() async throws(JSONRPCError) {
    if let reason = await unreadiness { throw .unavailable(reason, retryAfterMilliseconds: 500) }
  }
}
