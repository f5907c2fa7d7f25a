import EventLoop
import Logging
import Supervisor
import SupervisorAPI

/// One node's configuration, valid by construction: only `ConfigurationLoader` creates it, from the file, the
/// environment and the flags. docs/configuration.md explains every key.
package struct NodeConfiguration: Sendable {
  /// This node's name: `--name`, `HERO_NODE_NAME`, or the host's name.
  package var nodeName: NodeName
  /// Absolute path of the directory that holds the store, `admin.secret` and the jobs' working directories.
  package var dataDirectory: String
  /// The file that was read, `nil` when there was none.
  package var file: String?
  /// Membership and peer link settings.
  package var cluster: ClusterConfiguration
  /// The API listener and its limits.
  package var api: APIConfiguration
  /// API keys and rate limits.
  package var auth: AuthConfiguration
  /// The database that holds the jobs.
  package var store: StoreConfiguration
  /// Configured executors beside the built-in ones, in the order of their names in the file.
  package var executors: [ExecutorConfiguration]
  /// Runners that exist from the start.
  package var runners: [RunnerSettings]
  /// The configured owner of each runner that has one. A queue lives on one node, so assigning one of its runners
  /// assigns all of them.
  package var runnerNodes: [RunnerName: NodeName]
  /// Execution settings and per-caller limits.
  package var jobs: JobsConfiguration
  /// When finished jobs and events are deleted.
  package var retention: RetentionConfiguration
  /// The log level, format and audit file.
  package var log: LogConfiguration
  /// The servers to notify when jobs end.
  package var webhooks: [WebhookConfiguration]
  /// The recurring jobs that the configuration defines.
  package var schedules: [Schedule]
  /// The absolute paths of all secrets referenced as `file:`.
  package var keyFiles: [String]

  /// The paths that must be hidden from sandboxed jobs.
  package var privatePaths: [String] {
    var paths = [dataDirectory] + keyFiles
    if let file { paths.append(DataDirectory.absolute(file)) }
    if let tls = api.tls { paths.append(tls.key) }
    if let tls = cluster.tls { paths.append(tls.privateKey) }
    if case .sqlite(let path) = store { paths.append(path) }
    if let path = log.auditFile { paths.append(path) }
    return paths
  }
}

/// The section `cluster`.
package struct ClusterConfiguration: Sendable {
  /// Timing of membership, chosen by the network between the nodes.
  package enum Profile: String, CaseIterable, Sendable { case lan, wan, local }

  /// The cluster's name; nodes with a different one are ignored.
  package var name: String
  /// The local address for gossip and peer links.
  package var listen: HostPort
  /// The address announced to peers; `nil` means that of `listen`.
  package var advertise: HostPort?
  /// The peers to contact in order to join the cluster.
  package var seeds: [HostPort]
  /// The node's location, gossiped to its peers.
  package var zone: String
  /// The labels that runners can require or prefer.
  package var labels: [String]
  /// The preset for membership timing.
  package var profile: Profile
  /// The first encrypts, all decrypt. Without any the node listens for its cluster on loopback only.
  package var keys: ClusterKeys
  /// If set, peer links authenticate with certificates.
  package var tls: ClusterTLSFiles?
  /// How long to wait for a seed before continuing alone; the node keeps trying to join afterwards.
  package var joinTimeoutSeconds: Double
  /// How long a node may be unreachable by all peers before it releases its runners.
  package var isolationSeconds: Double
  /// Whether any key of this section is set; otherwise the node runs standalone.
  package var isConfigured: Bool
}

/// The section `api`.
package struct APIConfiguration: Sendable {
  /// The local address of the HTTP server.
  package var listen: HostPort
  /// Names accepted in `Host` besides the listener's own; the check prevents DNS rebinding.
  package var allowedHosts: [String]
  /// Origins that browsers may call from; `*` is any.
  package var corsOrigins: [String]
  /// Proxies whose `X-Forwarded-For` header is trusted.
  package var trustedProxies: [AddressRange]
  /// The maximum size of a request body; a larger one gets HTTP 413.
  package var maxRequestBytes: Int
  /// The maximum size of a response; a larger one becomes error -32008.
  package var maxResponseBytes: Int
  /// The buffer budget for requests in flight; responses have a budget of the same size.
  package var maxBufferedBytes: Int
  /// The maximum number of calls in one JSON-RPC batch.
  package var maxBatch: Int
  /// The maximum number of open connections; further ones get HTTP 503.
  package var maxConnections: Int
  /// If set, the API accepts only HTTPS.
  package var tls: TLSFiles?
}

/// The section `auth`: keys by scope. With no key at all the node makes one (`AdminSecretFile`).
package struct AuthConfiguration: Sendable {
  /// Keys that may call every method.
  package var adminSecrets: [Secret]
  /// Keys for working with jobs.
  package var userSecrets: [Secret]
  /// Keys for registering runners.
  package var registerSecrets: [Secret]
  /// Whether methods whose contract has no `secret` may be called without a key.
  package var openMethods: OpenMethods.Setting
  /// The rate limit per key at this node, `nil` for none. Admin keys are exempt.
  package var maxCallsPerSecond: Int?
  /// The rate limit per `caller_id` on calls that create jobs, `nil` for none.
  package var maxCallsPerSecondPerCaller: Int?

  /// Whether a key of any scope is configured.
  package var hasKeys: Bool { !(adminSecrets.isEmpty && userSecrets.isEmpty && registerSecrets.isEmpty) }
}

/// The section `store`.
package enum StoreConfiguration: Sendable {
  /// The database file, an absolute path.
  case sqlite(path: String)
  case postgres(PostgresConfiguration)
}

/// The section `store.postgres`.
package struct PostgresConfiguration: Sendable {
  /// A connection string, which may hold a password.
  package var url: Secret
  /// Where `url` came from, with an absolute path, so that a rotated password can be read later.
  package var source: SecretReference
  /// For how long a node may work without reaching the database.
  package var leaseSeconds: Double
  /// The number of database connections per node.
  package var connections: Int
}

/// The section `jobs`.
package struct JobsConfiguration: Sendable {
  /// How much of each of stdout and stderr is kept.
  package var maxOutputBytes: Int
  /// The delay between SIGTERM and SIGKILL.
  package var killGraceSeconds: Double
  /// How long a stopping node lets its running jobs run.
  package var drainSeconds: Double
  /// Whether each job gets a control group.
  package var controlGroups: ControlGroups
  /// Every nth start goes to the longest-waiting job, regardless of priority; 0 disables aging.
  package var priorityAging: Int
  /// The maximum number of created or queued jobs per `caller_id` in a store (local or shared); `nil` for no limit.
  package var maxWaitingPerCaller: Int?
  /// The maximum total payload size of one caller's waiting jobs; `nil` for no limit.
  package var maxWaitingBytesPerCaller: Int?
  /// The maximum number of running jobs per `caller_id` in a queue; `nil` for no limit.
  package var maxRunningPerCaller: Int?

  /// The values of `jobs.control_groups`: `true`, `false` and `"auto"`.
  package enum ControlGroups: String, Sendable { case always, never, whereAvailable }
}

/// The section `retention`: how long finished jobs are kept.
package struct RetentionConfiguration: Sendable {
  /// How long a job is kept after it ends; 0 means no age limit.
  package var days: Double
  /// The maximum number of finished jobs; those that ended first are deleted first.
  package var maxJobs: Int
  /// The number of entries kept in this node's event log.
  package var events: Int
}

/// The section `log`.
package struct LogConfiguration: Sendable {
  /// The encoding of a log line.
  package enum Format: String, CaseIterable, Sendable { case text, json }

  /// The lowest severity that is logged.
  package var level: Logger.Level
  /// Whether lines are written as text or JSON.
  package var format: Format
  /// The absolute path of a file that also records every mutating call; `nil` for none.
  package var auditFile: String?
}

/// An entry of `webhooks`.
package struct WebhookConfiguration: Sendable {
  /// The unique name under which the webhook's position in the event log is stored.
  package var name: String
  /// The HTTP or HTTPS URL that receives the messages.
  package var url: String
  /// The signing secrets; every message is signed with each of them.
  package var secrets: [Secret]
  /// Selects the events to deliver.
  package var filter: EventFilter
  /// Whether the server may have an address outside the public internet.
  package var allowsPrivate: Bool
  /// The absolute path of a file of trusted certificate authorities; `nil` for the system's.
  package var authorities: String?
}

extension NodeConfiguration {
  /// The settings that indicate access by others. The listen address and the jobs' users are only known at startup.
  package var openings: OpenMethods.Openings {
    var openings = OpenMethods.Openings()
    openings.keySettings = [
      ("auth.admin_secrets", auth.adminSecrets), ("auth.user_secrets", auth.userSecrets),
      ("auth.register_secrets", auth.registerSecrets),
    ].compactMap { $1.isEmpty ? nil : $0 }
    openings.hasAllowedHosts = !api.allowedHosts.isEmpty
    openings.hasCORSOrigins = !api.corsOrigins.isEmpty
    openings.hasTrustedProxies = !api.trustedProxies.isEmpty
    openings.hasTLS = api.tls != nil
    return openings
  }
}
