import ArgumentParser
import EventLoop
import Glibc
import JSONRPC
import NodeSettings
import Supervisor
import SupervisorAPI
import Terminal

/// `hero-supervisor cluster join`: sets up a further node with credentials from a member.
struct ClusterJoin: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "join", abstract: "Set up a node that joins an existing cluster.",
    discussion: """
      Verifies a running member against the token, fetches the cluster's credentials,
      writes them and a configuration to an unused data directory, and exits. The
      node becomes a member when you start it. Pass --postgres only if this machine
      needs another connection string for the cluster's database.

      The second node of a cluster that uses SQLite needs --sqlite.

      With PostgreSQL, the node may take the name of a member that is gone, unless a
      service or runner is pinned to it.

      Other users of this machine can see arguments; standard input hides the token.

      EXAMPLES
        hero-supervisor cluster join hero1-...
        hero-supervisor cluster join --name node-2 - < token
        hero-supervisor cluster join --endpoint 10.0.0.2:8082 - < token
      """)

  @Argument(help: "The token from `cluster init` or `cluster token create`, or - for standard input.")
  var token = "-"
  @OptionGroup var options: SetupOptions
  @Option(
    help: ArgumentHelp(
      "A member's API or a TCP load balancer, instead of the token's addresses; may be repeated.",
      valueName: "host:port")
  )
  var endpoint: [String] = []

  @Flag(help: "Accept that this cluster uses SQLite, which keeps each job on one node only.") var sqlite = false

  /// What a second node means for a cluster that uses SQLite.
  static let storeChoices = """
    With SQLite, each job is stored on one node: it waits while that node is down, and is lost with its disk. Before you add a node, choose:
      - to have peers take jobs over, run `hero-supervisor store move --postgres URL`;
      - to stay with SQLite, pass --sqlite to `cluster join`.
    """

  func run() async throws {
    var plan = try options.plan()
    let loop = try EventLoop(name: "hero-setup")
    loop.start()
    let request = try JoinRequest(readToken(), endpoints: endpoint, for: plan, on: loop)
    let (usesPostgres, memberCount, members, source) = try await request.check()
    await plan.chooseListeners(source: source, on: loop)
    let address = plan.node.cluster.advertise ?? plan.node.cluster.listen
    plan.confinement = options.confines(byDefault: members.contains(where: \.confinesJobs))
    if members.isEmpty, options.confine == nil {
      StandardStreams.error(
        "warning: no member reported whether the cluster confines jobs; set jobs.confine here if it does\n")
    }
    guard usesPostgres || plan.postgresURL == nil else {
      throw CommandFailure.usage("--postgres: this cluster uses SQLite")
    }
    if usesPostgres, sqlite { throw CommandFailure.usage("--sqlite: this cluster uses PostgreSQL") }
    guard usesPostgres || sqlite || memberCount > 1 else {
      throw CommandFailure.usage(
        "this cluster uses SQLite, which stores each job on one node: it waits while that node is down, and is lost with its disk",
        hints: [
          "to have peers take jobs over, first run `hero-supervisor store move --postgres URL` on the existing node",
          "to stay with SQLite, pass --sqlite",
        ])
    }
    let credentials = try await NewDataDirectory.fill(plan.node.dataDirectory) { directory in
      var (credentials, seeds) = try await request.send(advertising: address)
      if let url = plan.postgresURL { credentials.parts[.postgresURL] = url }
      try plan.install(credentials, seeds: seeds, in: directory)
      return credentials
    }
    let all = members + [plan.isolation]
    for shortfall in all.flatMap({ $0.shortfalls(among: all) }) {
      StandardStreams.error("warning: \(shortfall); give both the same executors and jobs.confine\n")
    }
    let advice = FailoverAdvice(isStoreShared: usesPostgres, nodes: max(all.count, 2))
    if let warning = advice.sizeWarning { StandardStreams.error("warning: \(warning)\n") }
    if options.json {
      StandardStreams.error("\(advice.summary)\n")
      StandardStreams.out(json: .object(plan.summary))
    } else {
      StandardStreams.out("\(plan.heading)\(advice.summary)\n\(options.startInstructions(for: plan))")
    }
    await plan.warnOfDatabase(in: credentials, isNewCluster: false, on: loop)
  }

  private func readToken() throws(CommandFailure) -> JoinToken {
    var text = token
    if token == "-", isatty(STDIN_FILENO) == 1 {
      StandardStreams.error("Join token: ")
      text = readLine() ?? ""
    } else if token == "-" {
      let bytes: [UInt8]
      do throws(FileBytes.Failure) {
        bytes = try FileBytes.readAll(STDIN_FILENO, named: "standard input", limit: 1 << 16)
      } catch {
        throw .usage("cannot read the join token: \(error.path) \(error.reason)")
      }
      do throws(TextFile.Failure) { text = try TextFile.decode(bytes) } catch {
        throw .usage("cannot read the join token: \(error.reason)")
      }
    }
    // Terminals and mail programs wrap long lines.
    text.removeAll(where: \.isWhitespace)
    if let token = JoinToken(text: text) { return token }
    throw .usage(
      text.isEmpty ? "no join token was given" : "the join token is invalid or incomplete",
      hints: ["copy all of it, or run `hero-supervisor cluster token create` on a member"])
  }
}
