import ArgumentParser
import JSONRPC
import NodeSettings
import Terminal

/// `hero-supervisor config …`: looks at a configuration without starting anything.
struct ConfigCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "config", abstract: "Check a configuration, or show the effective settings.",
    discussion: """
      EXAMPLES
        hero-supervisor config check cluster.json
        hero-supervisor config show --config cluster.json
      """,
    subcommands: [Check.self, Show.self])

  struct Check: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Validate a configuration file.",
      discussion: """
        Prints "ok", or every problem with its path in the file. HERO_* overrides
        are not applied, but env: and file: references are read. A secret, program
        or path that is missing on this machine is a warning, or an error with
        --strict.

        EXAMPLES
          hero-supervisor config check cluster.json
          hero-supervisor config check --strict --json cluster.json

        EXIT STATUS
          0 valid; 2 invalid.
        """)

    @Argument(
      help: "The configuration file. (default: $HERO_CONFIG, or node.json in the data directory)",
      completion: .file(extensions: ["json"]))
    var file: String?

    @Flag(help: "Treat warnings as errors.")
    var strict = false

    @Flag(help: "Print JSON.")
    var json = false

    func run() throws {
      let environment = processEnvironment()
      let file =
        file ?? environment["HERO_CONFIG"].flatMap { $0.isEmpty ? nil : $0 }
        ?? DataDirectory.configuration(in: DataDirectory.standard(environment: environment))
      let loader = ConfigurationLoader(
        file: file, environment: environment, appliesEnvironment: false, missingSecrets: .areWarnings)
      var problems: [ConfigurationProblem] = []
      var warnings: [ConfigurationProblem] = []
      do throws(ConfigurationError) {
        warnings = try loader.load().warnings
      } catch {
        (problems, warnings) = (error.problems, error.warnings)
      }
      if strict { (problems, warnings) = (problems + warnings, []) }

      if json {
        StandardStreams.out(json: [
          "ok": .bool(problems.isEmpty), "problems": list(problems), "warnings": list(warnings),
        ])
        if !problems.isEmpty { throw ExitCode(ExitStatus.usage.rawValue) }
        return
      }
      for warning in warnings { StandardStreams.error("warning: \(warning)\n") }
      guard problems.isEmpty else { throw CommandFailure(ConfigurationError(problems: problems)) }
      StandardStreams.out("ok\n")
    }

    private func list(_ problems: [ConfigurationProblem]) -> JSON {
      .array(
        problems.map { problem in
          ["path": .string(problem.path), "message": .string(problem.message), "source": .string("\(problem.source)")]
        })
    }
  }

  struct Show: ParsableCommand {
    static let configuration = CommandConfiguration(
      abstract: "Show the effective value and the source of every setting.",
      discussion: """
        Takes the flags of `hero-supervisor node` and reads the same layers.
        Secrets are shown as ***, references (env:NAME, file:PATH) as they are.

        EXAMPLES
          hero-supervisor config show
          hero-supervisor config show --config cluster.json --api 127.0.0.1:9000
          hero-supervisor config show --json | jq .sources
        """)

    @OptionGroup var options: NodeOptions

    @Flag(
      help: "Print JSON, with values under \"configuration\" and their origins under \"sources\".")
    var json = false

    func run() throws {
      let loaded = try options.load(missingSecrets: .areWarnings)
      for warning in loaded.warnings { StandardStreams.error("warning: \(warning)\n") }
      let presentation = ConfigurationPresentation(loaded)
      StandardStreams.out(json ? presentation.json.pretty() : presentation.table)
    }
  }
}
