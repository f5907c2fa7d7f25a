import ArgumentParser
import NodeSettings
import Supervisor
import TLS
import Terminal

/// The flags that `cluster init` and `cluster join` share.
struct SetupOptions: ParsableArguments {
  private static let defaultAPI = "0.0.0.0:\(HostPort.defaultAPI.port)"
  /// The variables that stand in for the flags, as they do for `node`.
  private static let variables = [
    "HERO_NODE_NAME", "HERO_API_LISTEN", "HERO_CLUSTER_LISTEN", "HERO_CLUSTER_ADVERTISE",
  ]

  @Option(
    help: ArgumentHelp("The data directory. (default: $HERO_DATA_DIR, or the node's default)", valueName: "directory"),
    completion: .directory)
  var dataDir: String?

  @Option(help: "This node's name. (default: $HERO_NODE_NAME, or the host name)")
  var name: String?

  @Option(
    help: ArgumentHelp("The API listen address. (default: \(defaultAPI), or [::] for IPv6)", valueName: "ip:port"))
  var api: String?

  @Option(
    help: ArgumentHelp("The listen address for peers. (default: 0.0.0.0:7946, or [::] for IPv6)", valueName: "ip:port"))
  var cluster: String?

  @Option(
    help: ArgumentHelp("The address that peers should use instead of the --cluster address.", valueName: "host:port"))
  var advertise: String?

  @Option(
    help: ArgumentHelp(
      "The PostgreSQL connection string, file:PATH or env:NAME. Its value is copied to the data directory.",
      valueName: "url"))
  var postgres: String?

  @Flag(
    inversion: .prefixedNo,
    help:
      "Keep jobs from the node's keys and data. (default: for init, in the service's data directory or if the recovered cluster was confined; for join, as in the cluster; otherwise once a key that is not an admin's can submit)"
  )
  var confine: Bool?

  @Flag(help: "Print JSON.") var json = false

  /// Validates the flags by the rules of `node`, and checks that the data directory is unused or adopted.
  func plan(adopting adopted: AdoptedNode? = nil) throws(CommandFailure) -> NodePlan {
    let all = processEnvironment()
    var environment = all.filter { key, value in
      !value.isEmpty && (Self.variables.contains(key) || postgres == "env:\(key)")
    }
    environment.merge(adopted?.defaults ?? [:]) { given, _ in given }
    environment["HERO_API_LISTEN"] = environment["HERO_API_LISTEN"] ?? Self.defaultAPI
    // The loader accepts reachable addresses only together with keys. These two are discarded.
    for variable in ["HERO_CLUSTER_KEYS", "HERO_AUTH_ADMIN_SECRETS"] {
      environment[variable] = ClusterKey.random().revealHexadecimal()
    }
    let flags = [
      ("--api", "api.listen", api), ("--cluster", "cluster.listen", cluster),
      ("--advertise", "cluster.advertise", advertise), ("--postgres", "store.postgres.url", postgres),
    ].map { flag, path, value in FlagSetting(flag: flag, path: path, values: value.map { [$0] } ?? []) }
    let loader = ConfigurationLoader(
      environment: environment, flags: flags, nodeName: name,
      dataDirectory: DataDirectory.chosen(dataDir, environment: all))
    let loaded: ConfigurationLoader.Loaded
    do throws(ConfigurationError) { loaded = try loader.load() } catch { throw CommandFailure(error) }
    let node = loaded.configuration
    guard CertificateAuthority.isMemberName(node.nodeName.rawValue) else {
      throw .usage(
        "the name \(quoted(node.nodeName.rawValue)) cannot be used in a certificate",
        hints: ["pass --name with at most 63 letters, digits, - and _"])
    }
    guard node.api.listen.port != node.cluster.listen.port || node.api.listen.port == 0 else {
      throw .usage("--api and --cluster both have port \(node.api.listen.port); give each its own")
    }
    if let advertise = node.cluster.advertise, (try? advertise.socketAddress.isUnspecified) == true {
      throw .usage("--advertise: peers cannot connect to \(advertise); pass an address of this machine")
    }
    try NewDataDirectory.requireUnused(node.dataDirectory, adopts: adopted != nil)
    for warning in loaded.warnings { StandardStreams.error("warning: \(warning)\n") }
    if all["HERO_CONFIG"]?.isEmpty == false {
      StandardStreams.error(
        "warning: unset HERO_CONFIG, or the node reads that file instead of its new configuration\n")
    }
    return NodePlan(
      node: node, keptSettings: adopted?.settings,
      isAPIChosen: api != nil || all["HERO_API_LISTEN"]?.isEmpty == false,
      isClusterChosen: cluster != nil || all["HERO_CLUSTER_LISTEN"]?.isEmpty == false)
  }

  /// Chooses the new node's `jobs.confine`, and warns if it should confine but cannot.
  /// - Returns: `nil` for "auto".
  func confines(byDefault: Bool) -> Bool? {
    guard confine ?? byDefault else { return confine }
    guard let obstacle = Confinement.obstacle else { return true }
    StandardStreams.error("warning: jobs will not be confined, and can read the node's keys: \(obstacle)\n")
    return nil
  }

  /// Tells the user how to start the node.
  func startInstructions(for plan: NodePlan) -> String {
    if plan.isService {
      return "Start it (without systemd, run `hero-supervisor node` as the owner of the data directory):\n"
        + "  systemctl enable --now hero-supervisor\n"
    }
    guard let dataDir else { return "Start it:\n  hero-supervisor node\n" }
    return "Start it:\n  hero-supervisor node --data-dir \(shellWord(dataDir))\n"
  }
}
