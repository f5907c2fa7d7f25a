import ArgumentParser
import EventLoop
import Logging
import Node
import NodeSettings
import StoreTransfer
import Terminal

/// `hero-supervisor store …`: the commands for a job store. `export`, `import` and `compact` open the store directly,
/// while `export --cluster`, `move`, `resume` and `confirm-clock` call a running node.
struct StoreCommand: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "store", abstract: "Back up and restore data, or move it to another store.",
    discussion: """
      EXAMPLES
        hero-supervisor store export --output jobs.jsonl
        hero-supervisor store import jobs.jsonl --data-dir /srv/hero
        hero-supervisor store export | hero-supervisor store import --config b.json -
        hero-supervisor store move --postgres file:postgres.url
        hero-supervisor store confirm-clock
      """,
    subcommands: [
      StoreExport.self, StoreImport.self, StoreResume.self, StoreMove.self, StoreCompact.self, StoreConfirmClock.self,
    ])
}

/// Selects the store that a node with the same flags would use.
struct StoreOptions: ParsableArguments {
  @Option(
    name: .customLong("config"),
    help: ArgumentHelp(
      "The node's configuration file. (default: $HERO_CONFIG, or node.json in the data directory)", valueName: "file"),
    completion: .file(extensions: ["json"]))
  var file: String?

  @Option(
    help: ArgumentHelp(
      "The node's data directory. (default: $HERO_DATA_DIR, or the node's default)",
      valueName: "directory"),
    completion: .directory)
  var dataDir: String?

  /// Loads the configuration as a node does; secrets that only a node needs may be missing.
  func load() throws(CommandFailure) -> NodeConfiguration {
    let loaded = try ConfigurationLoader.load(
      file: file, unreadableVariables: [], dataDirectory: dataDir, missingSecrets: .areWarnings)
    // An empty URL means that its secret is missing, and these commands do need that one.
    if case .postgres(let postgres) = loaded.configuration.store, postgres.url.reveal().isEmpty {
      let problems = loaded.warnings.filter { $0.path.hasPrefix("store.") }
      throw CommandFailure(ConfigurationError(problems: problems))
    }
    return loaded.configuration
  }

  /// Opens the store on its own event loop, runs `body`, and closes the store.
  func withStore<Value>(
    _ open: (NodeConfiguration, EventLoop, Logger) async throws -> MovableStore,
    _ body: (MovableStore, NodeConfiguration) async throws -> Value
  ) async throws -> Value {
    let configuration = try load()
    var log = configuration.log
    log.level = .warning
    let logger = Logger(label: "store") { [log] in LineLogHandler(label: $0, configuration: log) }
    let loop = try EventLoop(name: "hero-store")
    loop.start()
    let result = await Result<Value, any Error>.of {
      let store = try await open(configuration, loop, logger)
      let result = await Result<Value, any Error>.of { try await body(store, configuration) }
      await store.close()
      return try result.get()
    }
    await loop.stop()
    return try result.get()
  }
}
