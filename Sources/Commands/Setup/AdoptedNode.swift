import Cluster
import ExactText
import Gossip
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

/// A stopped single node that becomes the first member of a cluster. It cannot start until this process ends.
struct AdoptedNode {
  let node: NodeConfiguration
  /// The contents of its configuration file.
  let settings: JSONObject
  let records: [Record]
  private let secretKeys: [[UInt8]]

  private static let settingsHint = "pass the node's --config, and set the HERO_ variables with which it runs"

  /// - Parameter file: the configuration file, unless it is the default.
  init(_ options: SetupOptions, file: String?) throws {
    let directory = DataDirectory.chosen(options.dataDir, environment: processEnvironment())
    guard DataDirectory.holdsState(directory) else {
      throw CommandFailure.usage("--adopt: no node has run in \(directory)", hints: ["pass the node's --data-dir"])
    }
    // The owner controls the configuration, and so which files are read.
    try NewDataDirectory.becomeOwner(of: directory)
    let node = try ConfigurationLoader.load(file: file, dataDirectory: directory, missingSecrets: .areProblems)
      .configuration
    try Self.requireAdoptable(node, options)
    try Self.lock(node)
    do throws(RecordsUnreadable) { records = try RecordFile(path: "\(directory)/records").read() } catch {
      throw CommandFailure.failed("cannot read \(error.path): \(error.reason)")
    }
    self.node = node
    settings = try node.file.map { try MovedSettings.read($0, for: directory) } ?? [:]
    secretKeys = try node.loadSecretKeys().keys
    let vault = SecretVault(node: node.nodeName, keys: secretKeys)
    for record in records { vault.learn(record) }
    let unreadable = vault.unreadableCount + vault.webhooks.count { $0.hook.url == nil }
    guard unreadable == 0 else {
      throw CommandFailure.usage(
        "--adopt: secrets.keys cannot decrypt \(counted(unreadable, "secret"))", hints: [Self.settingsHint])
    }
  }

  /// The name under which it has run, which may have come from a flag.
  var name: String {
    let names = records.filter { $0.kind == .labels }.sorted { $0.version > $1.version }.map(\.name.rawValue)
    return names.contains(node.nodeName.rawValue) ? node.nodeName.rawValue : names.first ?? node.nodeName.rawValue
  }

  /// The variables that keep its name and addresses. Joining nodes must reach the API, so that leaves the loopback.
  var defaults: [String: String] {
    let api = node.api.listen
    var variables = ["HERO_NODE_NAME": name, "HERO_CLUSTER_LISTEN": "\(node.cluster.listen)"]
    variables["HERO_API_LISTEN"] = api.isLoopback ? "0.0.0.0:\(api.port)" : "\(api)"
    variables["HERO_CLUSTER_ADVERTISE"] = node.cluster.advertise?.description
    variables["HERO_CLUSTER_NAME"] = node.cluster.options.cluster
    return variables
  }

  /// Replaces generated credentials with those that the node already has.
  func keepKeys(in credentials: inout ClusterCredentials) {
    func keep(_ lines: [String], as part: ClusterCredentials.Part) {
      if !lines.isEmpty { credentials.parts[part] = Secret(lines.joined(separator: "\n")) }
    }
    var admins = node.auth.adminSecrets
    if !node.auth.hasKeys, let generated = AdminSecretFile.load(from: node.dataDirectory) { admins = [generated] }
    keep(admins.map { $0.reveal() }, as: .adminKeys)
    keep(secretKeys.map(\.hexadecimal), as: .secretKeys)
    // The default key also opens the user's other clusters on this machine.
    if !node.cluster.options.hasDefaultKey { keep(node.cluster.keys.reveal().map(\.hexadecimal), as: .clusterKeys) }
    if case .postgres(let postgres) = node.store { credentials.parts[.postgresURL] = postgres.url }
  }

  /// What changes for the operator.
  var warnings: [String] {
    var warnings = [
      "clients now need https://, ca.pem and a key",
      "runners and their schedules can move to nodes that join; copy the executors, runners and webhooks of node.json "
        + "there, or pin a runner with `runner set NAME --require node=NODE`",
    ]
    let own = DataDirectory.configuration(in: node.dataDirectory)
    if let file = node.file, DataDirectory.absolute(file) != own {
      warnings.append("the settings of \(file) are now in \(own); start the node without --config")
    }
    return warnings
  }

  private static func requireAdoptable(_ node: NodeConfiguration, _ options: SetupOptions) throws(CommandFailure) {
    guard node.cluster.tls == nil, !node.cluster.options.knowsPeers else {
      throw .usage("--adopt: the node in \(node.dataDirectory) already belongs to a cluster")
    }
    guard node.api.tls == nil else {
      throw .usage(
        "--adopt: the node has its own api.tls, but joining needs a certificate of the cluster's CA",
        hints: ["remove api.tls, or configure the cluster with your own CA"])
    }
    guard !node.auth.isOpenToAll || !node.api.listen.isLoopback || options.api != nil else {
      throw .usage("--adopt: auth.open_methods would open the API to other machines; remove it, or pass --api")
    }
    guard options.confine != false || node.jobs.confines != true else {
      throw .usage("--no-confine: the node confines its jobs; change jobs.confine in its configuration instead")
    }
  }

  private static func lock(_ node: NodeConfiguration) throws(CommandFailure) {
    let path = if case .sqlite(let store) = node.store { store } else { "\(node.dataDirectory)/instance" }
    guard DataDirectory.exists(path) else {
      throw .usage("--adopt: the node has not run with this store: \(path) does not exist", hints: [settingsHint])
    }
    do throws(FileLock.Failure) { _ = try FileLock(path: "\(path).lock") } catch {
      switch error {
      case .inUse(let holder): throw .usage("--adopt: the node is running (\(holder)); stop it first")
      case .cannotOpen(let reason): throw .failed("cannot open \(reason)")
      }
    }
  }
}
