import ArgumentParser
import JSONRPC
import NodeSettings
import StoreTransfer
import Supervisor
import Terminal

/// `hero-supervisor store move`: moves a running node or cluster from SQLite to PostgreSQL.
struct StoreMove: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "move", abstract: "Move a running node or cluster from SQLite to PostgreSQL.",
    discussion: """
      Checks every member, shows the plan and asks. Then no job starts until the
      running ones have ended. Each node restarts, copies its store into the empty
      database and rewrites its configuration. The API and the services are down
      while the nodes copy. Requires an admin key.

      Ctrl-C cancels the move until the nodes restart. From then on they finish it by
      themselves, and repeating the command shows their progress.

      EXAMPLES
        hero-supervisor store move --postgres file:postgres.url --node-lease 2m
        hero-supervisor store move --postgres file:postgres.url --without node-3
      """)

  @OptionGroup var client: ClientOptions
  @Option(
    help: ArgumentHelp(
      "The connection string, file:PATH or env:NAME. (default: that of the move in which the local node takes part)",
      valueName: "url"))
  var postgres: String?
  @OptionGroup var lease: NodeLeaseOption
  @Option(
    help: ArgumentHelp("Give up the jobs of a node that is down for good; may be repeated.", valueName: "node"),
    completion: .nodeName)
  var without: [String] = []
  @Flag(help: "Check the nodes and show the plan, but change nothing.") var dryRun = false
  @Flag(name: .shortAndLong, help: "Do not ask for confirmation.") var yes = false

  func run() async throws {
    let omitted = try without.map { name throws(CommandFailure) in
      do throws(InvalidName) { return try NodeName(name) } catch { throw .usage("--without: the name \(error.reason)") }
    }
    let follower = MoveFollower(
      try NodeConnection.open(client), url: try url(), without: omitted, leaseSeconds: try lease.seconds())
    let plan = try await follower.plan()
    if plan.state != .planned, lease.nodeLease != nil {
      StandardStreams.error(
        "note: the nodes keep the lease with which the move began; store.postgres.lease_seconds changes it\n")
    }
    if dryRun || plan.state == .moved {
      let text = plan.state == .moved ? "the store is in PostgreSQL already\n" : describe(plan)
      return StandardStreams.out(client.json ? plan.json.pretty() : text)
    }
    StandardStreams.error(describe(plan))
    if plan.state == .planned {
      try confirm("move the store?")
    } else if !omitted.isEmpty {
      if let unknown = without.first(where: { name in !plan.nodes.contains { $0.name == name } }) {
        throw CommandFailure.usage("--without: \(quoted(unknown)) takes no part in the move")
      }
      try confirm("give up the remaining jobs of \(without.joined(separator: ", ").printable())?")
      try await follower.giveUp()
    }
    let (status, downtime) = try await follower.follow()
    for warning in status.warnings { StandardStreams.error("warning: \(warning.printable())\n") }
    StandardStreams.out(
      client.json ? status.json.pretty() : summary(status, downtime: plan.state == .planned ? downtime : nil))
    StandardStreams.error(
      """
      Each node keeps its SQLite file with the suffix .before-postgres; delete it when you no longer need it.
      If you keep a recovery file, write a new one with `hero-supervisor cluster recovery-file`.

      """)
  }

  private func url() throws(CommandFailure) -> Secret {
    let environment = processEnvironment()
    guard let postgres else {
      if let note = try MoveNote.read(in: DataDirectory.standard(environment: environment)) { return note.url }
      throw .usage("--postgres is required, because no local node is moving its store")
    }
    do throws(SecretReference.Failure) {
      let found = try SecretReference(postgres).resolve(
        relativeTo: DataDirectory.workingDirectory, environment: environment)
      if let warning = found.warning { StandardStreams.error("warning: \(warning.printable())\n") }
      if found.secrets.count == 1 { return found.secrets[0] }
    } catch {
      throw .usage("--postgres: \(error.reason)")
    }
    throw .usage("--postgres: put the connection string on one line")
  }

  private func confirm(_ question: String) throws(CommandFailure) {
    if !yes { try Question.requireConsent(question) }
  }

  private func describe(_ plan: MoveStatus) -> String {
    guard plan.state == .planned else { return "a move is in progress: \(MoveFollower.progress(plan).printable())\n" }
    var lines = ["moving to PostgreSQL:"]
    lines += plan.nodes.map { "  \($0.name): \(counted($0.jobs, "job"))" }
    lines += without.map { "  \($0): forgotten, and its jobs are given up" }
    lines += [
      "No job starts until the running ones have ended. Then each node restarts and copies its store.",
      "The API and the services will be down for about \(plan.downtimeSeconds ?? 0) s.",
    ]
    return (lines + plan.warnings.map { "warning: \($0)" }).map { "\($0.printable())\n" }.joined()
  }

  private func summary(_ status: MoveStatus, downtime: Duration?) -> String {
    var lines = status.nodes.map { node in
      node.isGivenUp
        ? "\(node.name): given up after \(node.copied) of \(counted(node.jobs, "job"))"
        : "\(node.name): \(node.copied) of \(counted(node.jobs, "job")) copied and verified"
    }
    lines.append("moved to PostgreSQL" + (downtime.map { "; the API was down for \(ProgressLine.elapsed($0))" } ?? ""))
    return lines.map { "\($0.printable())\n" }.joined()
  }
}
