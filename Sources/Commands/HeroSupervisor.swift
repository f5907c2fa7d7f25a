import ArgumentParser
import Terminal

/// The root command; each group of subcommands has its own file under `Commands/`.
package struct HeroSupervisor: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "hero-supervisor",
    abstract: "Runs jobs on runners, and survives the machines it runs on.",
    discussion: """
      `hero-supervisor node` starts a node. The other commands call a running node,
      except `store export`, `store import`, `config`, `cluster keygen` and `cluster
      certs`, which work on a store or on files directly.

      EXAMPLES
        hero-supervisor node
        hero-supervisor runner register default
        hero-supervisor job run --runner default 'echo hello'
        hero-supervisor job list --status failed

      WHICH NODE
        --endpoint, or HERO_ENDPOINTS (separated by commas): HOST:PORT, or
        unix:PATH for api.sock in the data directory of a node on this machine.
        Else the local node: api.sock in the data directory (HERO_DATA_DIR), or
        127.0.0.1:8082 where there is none. https://HOST:PORT uses TLS: the node's
        certificate must be for HOST, and signed by an authority of the system
        or of --ca-file (HERO_CA_FILE).

      WHICH KEY
        --secret-file, or HERO_SECRET, or, over a unix socket only, admin.secret
        in the data directory.

      EXIT STATUS
        0 success; 1 failed; 2 wrong usage or configuration; 3 no node reached;
        4 refused by the node; 124 the job ran into its timeout; 130 interrupted.

      COMPLETION
        hero-supervisor --generate-completion-script bash|zsh|fish

      Completion fetches runner, node, executor and job names from the node.
      """,
    version: Program.version,
    subcommands: [
      NodeCommand.self, WorkerCommand.self, RunnerCommand.self, JobCommand.self, ScheduleCommand.self,
      EventsCommand.self, WebhookCommand.self, KeyCommand.self, ClusterCommand.self, StoreCommand.self,
      ConfigCommand.self, RPCCommand.self, ManualCommand.self,
    ])

  package init() {}

  /// Parses the arguments that follow the program's name.
  /// - Throws: `CommandFailure` for an unknown command, or the parser's error, which may be a request for help.
  package static func command(from arguments: [String]) async throws -> any ParsableCommand {
    if let unknown = UnknownCommand(arguments, of: self) { throw unknown.failure }
    return try await asyncParseAsRoot(arguments)
  }
}
