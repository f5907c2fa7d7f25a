import ArgumentParser
import EventLoop
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import TLS
import Terminal

/// `hero-supervisor cluster init`: sets up the first node of a cluster.
struct ClusterInit: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "init", abstract: "Set up the first node of a secure cluster.",
    discussion: """
      Writes a configuration, keys and certificates to an unused data directory,
      prints the command that adds nodes, and exits. `hero-supervisor node` and the
      service then need no further flags. Without --postgres, each node keeps its
      jobs in SQLite. With it, the command tries the database and warns of problems.

      Move recovery.json from the data directory to a safe place. With it and a
      backup, --recover rebuilds a cluster that has lost every disk.

      --adopt converts a stopped single node instead. It keeps its store, keys,
      schedules, secrets and settings.

      EXAMPLES
        hero-supervisor cluster init
        hero-supervisor cluster init --postgres file:postgres.url --node-lease 2m
        hero-supervisor cluster init --recover recovery.json
        hero-supervisor cluster init --adopt
      """)

  @OptionGroup var options: SetupOptions
  @OptionGroup var lease: NodeLeaseOption
  @Option(
    help: ArgumentHelp("Use the credentials in this recovery file instead of new ones.", valueName: "file"),
    completion: .file())
  var recover: String?
  @Flag(help: "Keep the single node that has run in the data directory.") var adopt = false
  @Option(
    help: ArgumentHelp("With --adopt, the node's configuration file. (default: as for `node`)", valueName: "file"),
    completion: .file())
  var config: String?

  func validate() throws {
    if config != nil, !adopt { throw ValidationError("--config needs --adopt") }
    if adopt, recover != nil { throw ValidationError("--adopt keeps the node's keys; omit --recover") }
    if adopt, options.postgres != nil {
      throw ValidationError("--adopt keeps the node's store; omit --postgres, and move it with `store move`")
    }
  }

  func run() async throws {
    let leaseSeconds = try lease.seconds()
    let adopted = try adopt ? AdoptedNode(options, file: config) : nil
    var plan = try options.plan(adopting: adopted)
    let loop = try EventLoop(name: "hero-setup")
    loop.start()
    await plan.chooseListeners(on: loop)
    let recovered = try recover.map(RecoveryFile.read)
    let confinesByDefault = recovered?.confines == true || (plan.isService && !adopt)
    plan.confinement = adopted?.node.jobs.confines == true ? true : options.confines(byDefault: confinesByDefault)
    guard plan.apiAddress.port != 0 else {
      throw CommandFailure.usage("--api: port 0 cannot be used, because the join token names the port")
    }
    var credentials = recovered?.credentials ?? ClusterCredentials(generatingFor: plan.node.cluster.options.cluster)
    if let url = plan.postgresURL { credentials.parts[.postgresURL] = url }
    adopted?.keepKeys(in: &credentials)
    if let adopted { credentials.keepLease(of: adopted.node) }
    guard leaseSeconds == nil || credentials.parts[.postgresURL] != nil else {
      throw CommandFailure.usage("--node-lease needs --postgres; with SQLite, cluster.profile sets the lease")
    }
    credentials.leaseSeconds = leaseSeconds ?? credentials.leaseSeconds
    let token = JoinToken(addresses: ["\(plan.apiAddress)"], fingerprint: credentials.authority.fingerprint)
    let issued = IssuedToken(token, seconds: JoinToken.defaultSeconds)
    try await NewDataDirectory.fill(plan.node.dataDirectory, adopts: adopt) { directory in
      try directory.write(
        RecoveryFile(credentials: credentials, confines: plan.confines).bytes, as: NodePlan.recoveryFile)
      try plan.install(credentials, seeds: [], in: directory)
      try directory.write((adopted?.records ?? []) + [issued.record(by: plan.node.nodeName)])
    }
    for warning in adopted?.warnings ?? [] { StandardStreams.error("warning: \(warning)\n") }
    report(plan, token, issued, credentials)
    plan.warnOfLoopback()
    await plan.warnOfDatabase(in: credentials, isNewCluster: !adopt && recover == nil, on: loop)
  }

  private static func describe(leaseSeconds: Double?) -> String {
    let lease = leaseSeconds.map(Duration.seconds) ?? PeerLease.defaultLength
    let outage = PeerLease.workingTime(of: lease) - min(lease / 3, PeerLease.longestRenewalInterval)
    return "Running jobs survive a database outage of \(outage.components.seconds) s, and a silent host's own jobs "
      + "restart after about \(lease.components.seconds) s."
  }

  private func report(_ plan: NodePlan, _ token: JoinToken, _ issued: IssuedToken, _ credentials: ClusterCredentials) {
    let usesSQLite = credentials.parts[.postgresURL] == nil
    let recoveryFile = "\(plan.node.dataDirectory)/\(NodePlan.recoveryFile)"
    let urlFile = "\(plan.node.dataDirectory)/\(ClusterCredentials.Part.postgresURL.rawValue)"
    let storeNote =
      usesSQLite
      ? "\(ClusterJoin.storeChoices)\n"
      : """
      The node connects to the database when it starts, with the connection string in \(urlFile).
      \(Self.describe(leaseSeconds: credentials.leaseSeconds))

      """
    if options.json {
      var result = plan.summary
      result["token"] = .string(token.text)
      result["expires_at"] = .string("\(issued.expiresAt)")
      result["recovery_file"] = .string(recoveryFile)
      StandardStreams.error(storeNote)
      return StandardStreams.out(json: .object(result))
    }
    let restore =
      recover == nil ? "" : "First restore the backup, as the node's user, with `hero-supervisor store import`.\n"
    StandardStreams.out(
      """
      \(plan.heading)\(storeNote)Move \(recoveryFile) to a safe place off this machine; it holds the cluster's keys.

      \(restore)\(options.startInstructions(for: plan))Then, within \(JoinToken.defaultSeconds / 3600) hours, run this on each other machine:
        hero-supervisor cluster join \(usesSQLite ? "--sqlite " : "")\(token.text)

      """)
  }
}
