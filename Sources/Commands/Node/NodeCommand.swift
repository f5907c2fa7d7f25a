import ArgumentParser
import Logging
import Node
import NodeSettings
import Terminal

/// `hero-supervisor node`: runs a node until it is told to stop.
package struct NodeCommand: ParsableCommand {
  package static let configuration = CommandConfiguration(
    commandName: "node",
    abstract: "Run a node in the foreground.",
    discussion: """
      SIGTERM or Ctrl-C shuts the node down: running jobs get jobs.drain_seconds to
      finish, then it exits with 0. SIGHUP reloads the files of cluster.keys,
      secrets.keys, cluster.tls and api.tls, and reopens the audit file.

      Flags override HERO_… variables, which override the configuration file. See
      docs/reference/configuration.md for all settings.

      EXAMPLES
        hero-supervisor node
        hero-supervisor node --config cluster.json --name node-1
        HERO_LOG_LEVEL=debug hero-supervisor node --data-dir ./data
      """)

  @OptionGroup var options: NodeOptions
  @Flag(name: .customLong(RestartCheck.flag), help: .private) var checksRestart = false

  package init() {}

  package func run() throws {
    let loaded = try options.load()
    if checksRestart { return try RestartCheck.respond(loaded.configuration) }
    ProcessLog.start(loaded.configuration.log)
    defer { ProcessLog.flush() }
    let logger = Logger(label: "configuration")
    for warning in loaded.warnings { logger.warning("\(warning)") }
    try Node.run(loaded.configuration) { [options] () throws(CommandFailure) in
      do { _ = try options.load() } catch { throw error as? CommandFailure ?? .failed("\(error)") }
    }
  }
}
