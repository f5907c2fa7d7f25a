import ArgumentParser
import NodeSettings
import Terminal

/// The flags that configure a node; `node` and `config show` take the same.
struct NodeOptions: ParsableArguments {
  @Option(
    name: .customLong("config"),
    help: ArgumentHelp(
      "The configuration file. (default: $HERO_CONFIG, or node.json in the data directory)", valueName: "file"),
    completion: .file(extensions: ["json"]))
  var file: String?

  @Option(help: ArgumentHelp("This node's name. (default: $HERO_NODE_NAME, or the host name)"))
  var name: String?

  @Option(help: ArgumentHelp("The API listen address. (api.listen, default: 127.0.0.1:8082)", valueName: "ip:port"))
  var api: String?

  @Option(
    help: ArgumentHelp("The listen address for peers. (cluster.listen, default: 0.0.0.0:7946)", valueName: "ip:port"))
  var cluster: String?

  @Option(
    help: ArgumentHelp(
      "The address that peers should use instead of the --cluster address. (cluster.advertise)", valueName: "host:port")
  )
  var advertise: String?

  @Option(
    help: ArgumentHelp("A node to join; may be repeated. (cluster.seeds)", valueName: "host:port"))
  var join: [String] = []

  @Option(
    help: ArgumentHelp(
      "The data directory. (default: $HERO_DATA_DIR, or /var/lib/hero-supervisor for root, or "
        + "~/.local/state/hero-supervisor)", valueName: "directory"),
    completion: .directory)
  var dataDir: String?

  @Option(
    help: ArgumentHelp("trace, debug, info, notice, warning, error or critical. (log.level)", valueName: "level"),
    completion: .list(["trace", "debug", "info", "notice", "warning", "error", "critical"]))
  var logLevel: String?

  @Option(
    help: ArgumentHelp("text or json. (log.format)", valueName: "format"), completion: .list(["text", "json"]))
  var logFormat: String?

  /// Loads the configuration: flags override environment variables, which override the file.
  /// - Throws: `CommandFailure` with all problems found.
  func load(missingSecrets: ConfigurationLoader.MissingSecrets = .areProblems) throws -> ConfigurationLoader.Loaded {
    func setting(_ flag: String, _ path: String, _ value: String?) -> FlagSetting {
      FlagSetting(flag: flag, path: path, values: value.map { [$0] } ?? [])
    }
    return try ConfigurationLoader.load(
      file: file,
      flags: [
        setting("--api", "api.listen", api),
        setting("--cluster", "cluster.listen", cluster),
        setting("--advertise", "cluster.advertise", advertise),
        FlagSetting(flag: "--join", path: "cluster.seeds", values: join, isList: true),
        setting("--log-level", "log.level", logLevel),
        setting("--log-format", "log.format", logFormat),
      ], nodeName: name, dataDirectory: dataDir, missingSecrets: missingSecrets)
  }
}

extension ConfigurationLoader {
  /// Loads a configuration in this process's environment. `file` defaults to `HERO_CONFIG`, then to the data
  /// directory's own.
  static func load(
    file: String?, unreadableVariables: Set<String> = ProgramArguments.unreadableVariables(), flags: [FlagSetting] = [],
    nodeName: String? = nil, dataDirectory: String?, missingSecrets: MissingSecrets
  ) throws(CommandFailure) -> Loaded {
    let environment = processEnvironment()
    let directory = DataDirectory.chosen(dataDirectory, environment: environment)
    var file = file ?? environment["HERO_CONFIG"].flatMap { $0.isEmpty ? nil : $0 }
    var tightened: String?
    do throws(FileBytes.Failure) {
      // The configuration may refer to key files in the directory.
      if DataDirectory.holdsState(directory) { tightened = try DataDirectory.tighten(directory) }
    } catch {
      throw .usage("cannot use the data directory \(error.path): \(error.reason)")
    }
    let own = DataDirectory.configuration(in: directory)
    if file == nil, DataDirectory.exists(own) { file = own }
    let loader = ConfigurationLoader(
      file: file, environment: environment,
      unreadableVariables: unreadableVariables, flags: flags, nodeName: nodeName, dataDirectory: dataDirectory,
      missingSecrets: missingSecrets)
    var loaded: Loaded
    do throws(ConfigurationError) { loaded = try loader.load() } catch { throw CommandFailure(error) }
    if let tightened { loaded.warn(tightened) }
    return loaded
  }
}

extension CommandFailure {
  /// All problems of a configuration, each on its line.
  init(_ error: ConfigurationError) {
    let count = error.problems.count
    self.init(
      message: "the configuration has \(count == 1 ? "a problem" : "\(count) problems")",
      hints: error.problems.map(\.description), status: .usage)
  }
}
