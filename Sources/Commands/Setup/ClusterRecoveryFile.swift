import ArgumentParser
import EventLoop
import JSONRPC
import NodeSettings
import Terminal

/// `hero-supervisor cluster recovery-file`
struct ClusterRecoveryFile: ParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "recovery-file", abstract: "Write recovery.json with the current credentials.",
    discussion: """
      Run it on any member after you change a key, the CA or the store. It reads the
      node's files, so the node may be running or stopped.

      EXAMPLES
        hero-supervisor cluster recovery-file
      """)

  @Option(
    help: ArgumentHelp("The data directory. (default: $HERO_DATA_DIR, or the node's default)", valueName: "directory"),
    completion: .directory)
  var dataDir: String?
  @Option(
    help: ArgumentHelp("The node's configuration file. (default: as for `node`)", valueName: "file"),
    completion: .file())
  var config: String?

  func run() throws {
    let directory = DataDirectory.chosen(dataDir, environment: processEnvironment())
    try NewDataDirectory.becomeOwner(of: directory)
    let node = try ConfigurationLoader.load(file: config, dataDirectory: directory, missingSecrets: .areProblems)
      .configuration
    guard let files = node.cluster.tls, files.caKey != nil, !node.auth.adminSecrets.isEmpty else {
      throw CommandFailure.usage(
        "the node in \(directory) lacks cluster.tls.ca_key or an admin key",
        hints: ["run this on a node that `cluster init` or `cluster join` has set up"])
    }
    let path = "\(directory)/\(NodePlan.recoveryFile)"
    do {
      let credentials = try ClusterCredentials(of: node, authority: files.loadAuthority().authority)
      try DurableFile.write(
        RecoveryFile(credentials: credentials, confines: node.jobs.confines == true).bytes, to: path)
    } catch {
      throw CommandFailure.failed("cannot write \(path): \(error)")
    }
    StandardStreams.out("Wrote \(path). Move it to a safe place off this machine.\n")
  }
}
