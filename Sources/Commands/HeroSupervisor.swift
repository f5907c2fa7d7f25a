import ArgumentParser
import Terminal

/// The root command; each group of subcommands has its own file under `Commands/`.
package struct HeroSupervisor: AsyncParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "hero-supervisor",
    abstract: "A distributed job queue and process supervisor for Linux.",
    discussion: """
      `hero-supervisor node` starts a node. The other commands call a running node,
      except `store export`, `store import`, `store compact`, `config`, `profile`,
      `cluster keygen`, `cluster certs`, `cluster init`, `cluster recovery-file` and
      `version`.

      EXAMPLES
        hero-supervisor node
        hero-supervisor runner register default
        hero-supervisor job run --runner default 'echo hello'
        hero-supervisor job list --status failed

      SHORT FORMS
      `run`, `ps` and `logs` stand for `job run`, `job list` and `job logs`. The verbs
      list, show, create, update and delete work wherever a noun has that operation.
      -h prints a summary of a command, and --help all of it. Connection options and
      --json may precede the command.

      ENDPOINTS
      Pass --endpoint, or set HERO_ENDPOINTS to a comma-separated list. An endpoint
      is HOST:PORT, https://HOST:PORT or unix:PATH. The default is the local node:
      api.sock in the data directory (HERO_DATA_DIR), or else 127.0.0.1:8082. With
      https, the node's certificate must be valid for HOST and signed by a system CA
      or, if given, by a CA in --ca-file (HERO_CA_FILE).

      API KEY
      Pass --secret-file, or set HERO_SECRET. Over a Unix socket, the default is
      admin.secret in the data directory.

      PROFILES
      `profile add` saves endpoints, CA and key under a name. Select it with
      `profile use`, --profile or HERO_PROFILE.

      DURATIONS AND TIMES
      A duration is a number of seconds, or has units: 500ms, 30sec, 5min, "1h 30m",
      7d, 1w. A time is now, +5m, 2027-01-05T09:00:00Z or "2027-01-05 09:00 +0100".
      A time without a zone is local, and is echoed in UTC on standard error.

      EXIT STATUS
        0 success
        1 failure, or an incomplete result
        2 invalid usage or configuration
        3 no node is reachable
        4 the node rejected the request
        124 the job timed out
        130 interrupted

      COMPLETION
        hero-supervisor --generate-completion-script bash|zsh|fish

      Completion fetches runner, node, executor and job names from the node.
      """,
    version: Program.version,
    subcommands: [
      NodeCommand.self, WorkerCommand.self, RunnerCommand.self, JobCommand.self, ScheduleCommand.self,
      ServiceCommand.self, TemplateCommand.self, ApplyCommand.self, ExportCommand.self,
      EventsCommand.self, WebhookCommand.self, KeyCommand.self, SecretCommand.self, ClusterCommand.self,
      StoreCommand.self,
      ProfileCommand.self, ConfigCommand.self, HealthCommand.self, RPCCommand.self, VersionCommand.self,
      StatusCommand.self, ManualCommand.self,
    ])

  package init() {}

  /// Parses the arguments that follow the program's name.
  /// - Throws: `CommandFailure` for a mistake, or `CleanExit` with the text that was requested.
  package static func command(from arguments: [String]) async throws -> any ParsableCommand {
    let (command, invocation) = try await parse(Invocation(arguments))
    // The parser returns its own `help` command for -h and --help.
    let options = invocation.rest.prefix { $0 != "--" }
    let isShort = type(of: command)._commandName == "help" && options.contains("-h") && !options.contains("--help")
    if !invocation.isRequest, isShort || !type(of: command).configuration.subcommands.isEmpty {
      throw CleanExit.message(ShortHelp(invocation: invocation).text)
    }
    try MisreadOptions.check(invocation.rest, of: type(of: command))
    return command
  }

  /// Also returns the command line with the aliases of its options replaced.
  private static func parse(_ invocation: Invocation) async throws -> (any ParsableCommand, Invocation) {
    // Asynchronous parsing would start the global executor's threads, which wake an idle node every second.
    if invocation.arguments.first == "node", let node = try? NodeCommand.parse(invocation.rest) {
      return (node, invocation)
    }
    var scriptError: (any Error)?
    if let words = ShellCommandWords(invocation) {
      do {
        let command = try await asyncParseAsRoot(words.arguments)
        if words.areScript(of: command) { return (command, invocation) }
      } catch { scriptError = error }
    }
    do { return (try await asyncParseAsRoot(invocation.arguments), invocation) } catch {
      let isScriptRequest = invocation.arguments.first?.hasPrefix("--generate-completion-script") == true
      let root: any ParsableCommand.Type = isScriptRequest ? CompletionRoot.self : self
      let code = root.exitCode(for: error)
      if code.isSuccess { throw CleanExit.message(root.fullMessage(for: error)) }
      guard code == .validationFailure, !isScriptRequest, !invocation.isRequest else { throw error }
      let mistake = UsageMistake(invocation)
      if let corrected = mistake.corrected { return try await parse(corrected) }
      guard let scriptError, mistake.hasScriptAfterTerminator else { throw mistake.failure(error) }
      throw mistake.failure(scriptError, ignoresSurplus: true)
    }
  }
}
