import EventLoop
import Logging
import Supervisor
import SupervisorAPI

/// What one node was told, valid by construction: `ConfigurationLoader` is the only place that makes one, from the
/// file, the environment and the flags. docs/configuration.md explains every key.
package struct NodeConfiguration: Sendable {
  /// This node's name: `--name`, `HERO_NODE_NAME`, or the host's name.
  package var nodeName: NodeName
  /// Absolute path of the directory that holds the store, `admin.secret` and the jobs' working directories.
  package var dataDirectory: String
  /// The file that was read, `nil` when there was none.
  package var file: String?
  package var cluster: ClusterConfiguration
  package var api: APIConfiguration
  package var auth: AuthConfiguration
  package var store: StoreConfiguration
  /// Configured executors beside the built-in ones, in the order of their names in the file.
  package var executors: [ExecutorConfiguration]
  /// Runners that exist from the start.
  package var runners: [RunnerSettings]
  /// Which node is to own a configured runner, where the configuration says so. A queue lives on one node, so what is
  /// said of one of its runners is said of all.
  package var runnerNodes: [RunnerName: NodeName]
  package var jobs: JobsConfiguration
  package var retention: RetentionConfiguration
  package var log: LogConfiguration
  package var webhooks: [WebhookConfiguration]
  package var schedules: [Schedule]
  /// Files that hold keys, by absolute paths: what the configuration names as `file:`.
  package var keyFiles: [String]

  /// What is the node's alone, and no job in a sandbox may see.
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

  package var name: String
  package var listen: HostPort
  /// What peers are told to use; `nil` is the address of `listen`.
  package var advertise: HostPort?
  package var seeds: [HostPort]
  /// Where the node stands, for people; gossiped.
  package var zone: String
  /// What runners may want of the node.
  package var labels: [String]
  package var profile: Profile
  /// The first encrypts, all decrypt. Without any the node listens for its cluster on loopback only.
  package var keys: ClusterKeys
  /// With it, peer links are made by certificates.
  package var tls: ClusterTLSFiles?
  package var joinTimeoutSeconds: Double
  /// How long no other member may be able to call a node before it gives its runners away.
  package var isolationSeconds: Double
  /// Whether anyone set a key of this section; a node of which nobody said so is alone.
  package var isConfigured: Bool
}

/// The section `api`.
package struct APIConfiguration: Sendable {
  package var listen: HostPort
  /// Names accepted in `Host` beside those of the listener; against DNS rebinding.
  package var allowedHosts: [String]
  /// Origins that browsers may call from; `*` is any.
  package var corsOrigins: [String]
  /// Proxies whose `X-Forwarded-For` is believed.
  package var trustedProxies: [AddressRange]
  package var maxRequestBytes: Int
  package var maxResponseBytes: Int
  /// Bytes held for requests under way, and as many for answers.
  package var maxBufferedBytes: Int
  /// Calls in one batch.
  package var maxBatch: Int
  package var maxConnections: Int
  /// With it the API speaks HTTPS only.
  package var tls: TLSFiles?
}

/// The section `auth`: keys by scope. With no key at all the node makes one (`AdminSecretFile`).
package struct AuthConfiguration: Sendable {
  package var adminSecrets: [Secret]
  package var userSecrets: [Secret]
  package var registerSecrets: [Secret]
  /// Whether methods whose contract has no `secret` may be called without a key.
  package var openMethods: OpenMethods.Setting
  /// Of each key but those of the scope admin.
  package var maxCallsPerSecond: Int?
  /// Bounds the calls that create jobs of one `caller_id`.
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
  /// Where it comes from, by an absolute path: a file may have another password later.
  package var source: SecretReference
  /// For how long a node may work without reaching the database.
  package var leaseSeconds: Double
  /// How many connections a node has.
  package var connections: Int
}

/// The section `jobs`.
package struct JobsConfiguration: Sendable {
  /// How much of each of stdout and stderr is kept.
  package var maxOutputBytes: Int
  /// Between SIGTERM and SIGKILL.
  package var killGraceSeconds: Double
  /// How long a stopping node lets its running jobs run.
  package var drainSeconds: Double
  /// Whether each job gets a control group.
  package var controlGroups: ControlGroups
  /// One start in so many goes to the job that has waited longest, whatever its priority; 0 for none.
  package var priorityAging: Int
  /// Of each `caller_id`, in the store of a node, or in the shared one.
  package var maxWaitingPerCaller: Int?
  package var maxWaitingBytesPerCaller: Int?
  package var maxRunningPerCaller: Int?

  package enum ControlGroups: String, Sendable { case always, never, whereAvailable }
}

/// The section `retention`: how long finished jobs are kept.
package struct RetentionConfiguration: Sendable {
  package var days: Double
  package var maxJobs: Int
  package var events: Int
}

/// The section `log`.
package struct LogConfiguration: Sendable {
  package enum Format: String, CaseIterable, Sendable { case text, json }

  package var level: Logger.Level
  package var format: Format
  /// Where each call that changes something is written as well, an absolute path; `nil` for nowhere.
  package var auditFile: String?
}

/// An entry of `webhooks`.
package struct WebhookConfiguration: Sendable {
  package var name: String
  package var url: String
  /// Each signs what is sent.
  package var secrets: [Secret]
  package var filter: EventFilter
  package var allowsPrivate: Bool
  /// An absolute path; `nil` for the system's authorities.
  package var authorities: String?
}

extension NodeConfiguration {
  /// What it says that lets others in. Where the node listens, and as whom its jobs run, is known when it starts.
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
