import Cluster
import EventLoop
import HTTPServer
import JSONRPC
import JobStoreSupport
import Logging
import PostgresJobStore
import Supervisor
import SupervisorAPI
import Webhooks

/// One node's configuration, valid by construction: only `ConfigurationLoader` creates it, from the file, the
/// environment and the flags. docs/reference/configuration.md explains every key.
///
/// Each section holds the options struct of the component that it configures, such as the cluster layer or the store.
/// Those structs take secrets as plain values, so the node copies the secrets into them only when it starts the
/// component. Printing a configuration therefore never shows a secret.
package struct NodeConfiguration: Sendable {
  /// This node's name: `--name`, `HERO_NODE_NAME`, `node_name`, or the host's name.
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
  /// The keys of `secrets.keys`, which are written like the cluster's.
  package var secretKeys: ClusterKeys
  /// The database that holds the jobs.
  package var store: StoreConfiguration
  /// Configured executors beside the built-in ones, in the order of their names in the file.
  package var executors: [ExecutorConfiguration]
  /// Runners that exist from the start.
  package var runners: [RunnerSettings]
  /// The node that the configuration prefers as the owner of each queue, if any. The key `node` of one runner applies
  /// to its whole queue, because all runners of a queue live on one node.
  package var preferredNodes: [QueueName: NodeName]
  /// Execution settings and per-caller limits.
  package var jobs: JobsConfiguration
  /// When finished jobs and events are deleted.
  package var retention: Retention
  /// The log level, format and audit file.
  package var log: LogConfiguration
  /// The servers to notify when jobs end.
  package var webhooks: [WebhookConfiguration]
  /// The recurring jobs that the configuration defines.
  package var schedules: [Schedule]
  /// The absolute paths of all secrets referenced as `file:`.
  package var keyFiles: [String]

  /// The paths that must be hidden from sandboxed and confined jobs.
  package var privatePaths: [String] {
    var paths = [dataDirectory] + keyFiles + jobs.privatePaths
    if let file { paths.append(DataDirectory.absolute(file)) }
    if let tls = api.tls { paths.append(tls.key) }
    if let tls = cluster.tls { paths.append(tls.privateKey) }
    if let key = cluster.tls?.caKey { paths.append(key) }
    if case .sqlite(let path) = store { paths += [path, "\(path)-wal", "\(path)-shm"] }
    if let path = log.auditFile { paths.append(path) }
    return paths + log.outputFiles
  }
}

/// The section `cluster`.
package struct ClusterConfiguration: Sendable {
  /// The options of the cluster layer. The node sets their addresses, keys and certificates when it joins.
  package var options: ClusterNode.Configuration
  /// The local address for gossip and peer links.
  package var listen = HostPort(host: "0.0.0.0", port: 7946)
  /// The address announced to peers; `nil` means that of `listen`.
  package var advertise: HostPort?
  /// The labels that runners can require or prefer.
  package var labels: [String] = []

  /// `labels`, and those that every node has.
  package func labels(of node: NodeName) -> NodeLabels {
    NodeLabels(labels + ["node=\(node)"] + (options.zone.isEmpty ? [] : ["zone=\(options.zone)"]))
  }
  /// The keys that protect the traffic between members. They are empty only if the node runs standalone.
  package var keys = ClusterKeys.empty
  /// If set, peer links authenticate with certificates.
  package var tls: ClusterTLSFiles?
  /// Whether any setting of the section `cluster` is given; otherwise the node runs standalone.
  package var isConfigured: Bool

  init(node: NodeName, dataDirectory: String, isConfigured: Bool) {
    guard let address = try? listen.socketAddress else { preconditionFailure("the default address is not numeric") }
    options = ClusterNode.Configuration(
      name: node.member, cluster: "hero", listen: address, keys: [], snapshotPath: "\(dataDirectory)/cluster.peers")
    self.isConfigured = isConfigured
  }
}

/// The section `api`.
package struct APIConfiguration: Sendable {
  /// The local address of the HTTP server.
  package var listen = HostPort.defaultAPI
  /// The limits and access rules of the HTTP server.
  package var server = HTTPServerConfiguration()
  /// The maximum size of a response; a larger one becomes error -32008.
  package var maxResponseBytes = DispatcherDefaults.maximumResponseBytes
  /// The maximum number of calls in one JSON-RPC batch.
  package var maxBatch = DispatcherDefaults.maximumBatch
  /// Where people open the dashboard, for the links in alerts.
  package var dashboardURL: String?
  /// If set, the API accepts only HTTPS.
  package var tls: TLSFiles?
}

/// The section `auth`: keys by scope. With no key at all the node makes one (`AdminSecretFile`).
package struct AuthConfiguration: Sendable {
  /// Keys that may call every method.
  package var adminSecrets: [Secret] = []
  /// Keys for working with jobs.
  package var userSecrets: [Secret] = []
  /// Keys for registering runners.
  package var registerSecrets: [Secret] = []
  /// Whether the API methods that have no `secret` parameter in `openrpc.json` may be called without a key.
  package var openMethods = OpenMethods.Setting.automatic
  /// Whether the setting is `"core_reads"`, which is `never` except for the core API's reading methods.
  package var opensCoreReads = false
  /// The rate limit per key at this node, `nil` for none. Admin keys are exempt.
  package var maxCallsPerSecond: Int?
  /// The rate limit per `caller_id` on calls that create jobs, `nil` for none.
  package var maxCallsPerSecondPerCaller: Int?

  /// Whether anyone who reaches the API may call some methods without a key.
  package var isOpenToAll: Bool { openMethods == .always || opensCoreReads }

  /// Whether a configured key that is not an admin's can submit jobs.
  package var hasSubmitters: Bool {
    userSecrets.contains { key in !adminSecrets.contains { $0.reveal().utf8.elementsEqual(key.reveal().utf8) } }
  }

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
  /// The store's options. When the node opens the store, it fills in the connection string, the retention and
  /// `instance`, the identity of its data directory.
  package var options: PostgresJobStore.Options
}

/// The section `jobs`.
package struct JobsConfiguration: Sendable {
  /// The settings for all jobs. At startup, the node or worker fills in the base environment and `instance`, the ID
  /// that marks its job processes so that orphans can be found.
  package var options: JobSettings
  /// How long a stopping node lets its running jobs run.
  package var shutdownGrace = Duration.seconds(30)
  /// Whether each job gets a control group.
  package var controlGroups = ControlGroups.whereAvailable
  /// Whether jobs of the node's user are kept from its private paths; `nil` for `"auto"` (`AutomaticConfinement`).
  package var confines: Bool?
  /// Private paths in addition to the node's own.
  package var privatePaths: [String] = []

  /// The values of `jobs.control_groups`: `true`, `false` and `"auto"`.
  package enum ControlGroups: String, Sendable { case always, never, whereAvailable }
}

/// The section `log`.
package struct LogConfiguration: Sendable {
  /// The encoding of a log line.
  package enum Format: String, CaseIterable, Sendable { case text, json }

  /// The lowest severity that is logged.
  package var level = Logger.Level.info
  /// Whether lines are written as text or JSON.
  package var format = Format.text
  /// The absolute path of a file that also records every mutating call; `nil` for none.
  package var auditFile: String?
  /// The absolute path of a file that gets the output of all jobs and services, or `standardOutput`.
  package var outputFile: String?
  /// The size at which that file is rotated.
  package var outputFileMaxBytes = 100 << 20

  /// The value of `outputFile` that names no file.
  package static let standardOutput = "-"

  /// The output file and its rotated copies, newest first.
  package var outputFiles: [String] {
    guard let outputFile, outputFile != Self.standardOutput else { return [] }
    return [outputFile] + (1...4).map { "\(outputFile).\($0)" }
  }
}

/// An entry of `webhooks`.
package struct WebhookConfiguration: Sendable {
  /// The webhook's options. The node sets their secrets when it starts deliveries.
  package var options: Webhook
  /// The signing secrets; every message is signed with each of them.
  package var secrets: [Secret]
}

extension NodeConfiguration {
  /// The settings that suggest that other people can reach the API, for deciding `auth.open_methods: "auto"`.
  ///
  /// The result is incomplete: at startup the node adds its listen address and the executors that isolate their jobs.
  package var openings: OpenMethods.Openings {
    var openings = OpenMethods.Openings()
    openings.keySettings = [
      ("auth.admin_secrets", auth.adminSecrets), ("auth.user_secrets", auth.userSecrets),
      ("auth.register_secrets", auth.registerSecrets),
    ].compactMap { $1.isEmpty ? nil : $0 }
    openings.hasAllowedHosts = !api.server.allowedHosts.isEmpty
    openings.hasCORSOrigins = !api.server.corsOrigins.isEmpty
    openings.hasTrustedProxies = !api.server.trustedProxies.isEmpty
    openings.hasTLS = api.tls != nil
    return openings
  }
}
