import ArgumentParser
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
    help: ArgumentHelp("A member's API to call instead of those in the token; may be repeated.", valueName: "host:port")
  )
  var endpoint: [String] = []

  func run() async throws {
    var plan = try options.plan()
    let request = try JoinRequest(readToken(), endpoints: endpoint, for: plan)
    let (usesPostgres, members, source) = try await request.check()
    if let source { plan.node.cluster.useSource(source) }
    let address = plan.node.cluster.advertise ?? plan.node.cluster.listen
    plan.confines = options.confines(byDefault: members.contains(where: \.confinesJobs))
    if members.isEmpty, options.confine == nil {
      StandardStreams.error(
        "warning: the member is too old to report whether the cluster confines jobs; set jobs.confine here if it does\n"
      )
    }
    guard usesPostgres || plan.postgresURL == nil else {
      throw CommandFailure.usage("--postgres: this cluster uses SQLite")
    }
    try await NewDataDirectory.fill(plan.node.dataDirectory) { directory in
      var (credentials, seeds) = try await request.send(advertising: address)
      if let url = plan.postgresURL { credentials.parts[.postgresURL] = url }
      try plan.install(credentials, seeds: seeds, in: directory)
    }
    let all = members + [plan.isolation]
    for shortfall in all.flatMap({ $0.shortfalls(among: all) }) {
      StandardStreams.error("warning: \(shortfall); give both the same executors and jobs.confine\n")
    }
    let advice = FailoverAdvice(isStoreShared: usesPostgres, nodes: max(all.count, 2))
    if let warning = advice.sizeWarning { StandardStreams.error("warning: \(warning)\n") }
    if options.json {
      StandardStreams.error("\(advice.summary)\n")
      return StandardStreams.out(json: .object(plan.summary))
    }
    StandardStreams.out("\(plan.heading)\(advice.summary)\n\(options.startInstructions(for: plan))")
  }

  private func readToken() throws(CommandFailure) -> JoinToken {
    var text = token
    if token == "-", isatty(STDIN_FILENO) == 1 {
      StandardStreams.error("Join token: ")
      text = readLine() ?? ""
    } else if token == "-" {
      do throws(FileBytes.Failure) {
        let bytes = try FileBytes.readAll(STDIN_FILENO, named: "standard input", limit: 1 << 16)
        text = (try? TextFile.decode(bytes)) ?? String(decoding: bytes, as: UTF8.self)
      } catch {
        throw .usage("cannot read the join token: \(error.path) \(error.reason)")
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
