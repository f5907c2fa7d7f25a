import ArgumentParser
import Glibc
import JSONRPC
import StoreTransfer
import Supervisor
import Terminal

/// `hero-supervisor store export`: everything that users stored, as lines of JSON.
struct StoreExport: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "export", abstract: "Write a backup of a store or a cluster.",
    discussion: """
      The export is a snapshot of jobs with their output and files, and of runners,
      templates, schedules, services, webhooks, API keys and encrypted secrets.
      Nodes can keep running. The file gets
      mode 0600. See docs/operations/backup.md.

      By default it reads the store directly. With SQLite that covers one node, so
      on a member of a cluster it exits with 1, unless --allow-partial is given.
      With --cluster it calls a node with an admin key, and covers all members.

      EXAMPLES
        hero-supervisor store export --output jobs.jsonl
        hero-supervisor store export --output jobs.jsonl --resume
        hero-supervisor store export --cluster --output jobs.jsonl
        hero-supervisor store export --config cluster.json | zstd > jobs.zst

      EXIT STATUS
        0 complete; 1 incomplete; 2 invalid usage or configuration. With
        --cluster also: 3 no node is reachable; 4 the node rejected the request.
      """)

  @OptionGroup var store: StoreOptions

  @Option(
    name: .shortAndLong, help: ArgumentHelp("The file to create. (default: standard output)", valueName: "file"),
    completion: .file())
  var output: String?

  @Flag(help: "Resume an interrupted export to this file, if there is one.") var resume = false
  @Flag(help: "Export the whole cluster through a running node. Fails if a member is missing.") var cluster = false
  @Flag(help: "Exit with 0 although the export lacks the other members of a SQLite cluster.") var allowPartial = false
  @OptionGroup var client: ClientOptions

  func validate() throws {
    if output == nil && (resume || client.json) {
      throw ValidationError("--\(resume ? "resume" : "json") needs --output")
    }
    if cluster && (resume || store.file != nil) {
      throw ValidationError("--cluster cannot be combined with --\(resume ? "resume" : "config")")
    }
    if cluster, allowPartial { throw ValidationError("--cluster cannot be combined with --allow-partial") }
    let remote = [
      ("endpoint", client.endpoint.first), ("profile", client.profile), ("secret-file", client.secretFile),
      ("ca-file", client.caFile), ("tls-certificate", client.tlsCertificate), ("tls-key", client.tlsKey),
      ("patience", client.patience),
    ]
    if !cluster, let (flag, _) = remote.first(where: { $0.1 != nil }) {
      throw ValidationError("--\(flag) needs --cluster")
    }
  }

  func run() async throws {
    if cluster { return try await exportCluster() }
    try await store.withStore(MovableStore.openForExport) { store, configuration in
      let run = try await ExportRun(store, configuration)
      var (file, alreadyExported): (ExportFile, ExportFile.Beginning?) = (.standardOutput, nil)
      if let output {
        (file, alreadyExported) =
          try resume ? ExportFile.resume(output, of: store.identity) : (ExportFile.make(output), nil)
      }
      let counts = try await run.write(into: file, after: alreadyExported)
      report(counts, wasComplete: alreadyExported?.isComplete ?? false, missing: run.missingNodes)
      if run.missingNodes.isEmpty { return }
      let gap = "the export lacks the jobs on \(run.missingNodes.joined(separator: ", ")), and any in transfer to there"
      try Shortfall([gap], hint: "--cluster exports all nodes", isAllowed: allowPartial).check()
    }
  }

  private func exportCluster() async throws {
    if let directory = store.dataDir { setenv("HERO_DATA_DIR", directory, 1) }
    let node = try NodeConnection.open(client)
    let file = try output.map { try ExportFile.make($0, canResume: false) } ?? .standardOutput
    do throws(CommandFailure) { report(try await download(from: node, into: file)) } catch {
      if let output { unlink(output) }
      var failure = error
      failure.message = "the export failed: \(error.message)"
      if [ErrorCode.unreachable, ErrorCode.wrongState].contains(error.code) { failure.status = .failed }
      throw failure
    }
  }

  private func download(
    from node: NodeConnection, into file: ExportFile
  ) async throws(CommandFailure) -> (jobs: Int, runners: Int) {
    var progress = ProgressLine()
    defer { progress.clear() }
    var (params, bytes): (JSON, Int) = ([:], 0)
    while true {
      let chunk = try await node.call("store.export", params, timeout: .seconds(300))
      guard let text = chunk["data"]?.stringValue, let cursor = chunk["cursor"], let jobs = chunk["jobs"]?.intValue,
        let runners = chunk["runners"]?.intValue
      else { throw .unexpected("store.export", chunk) }
      try file.write(Array(text.utf8))
      bytes += text.utf8.count
      progress.show("\(jobs) jobs, \(bytes >> 20) MiB")
      if cursor.isNull {
        try file.close()
        return (Int(jobs), Int(runners))
      }
      params = ["cursor": cursor]
    }
  }

  private func report(_ counts: (jobs: Int, runners: Int), wasComplete: Bool = false, missing: [String] = []) {
    if client.json {
      return StandardStreams.out(json: [
        "file": .string(output ?? "-"), "runners": .int(Int64(counts.runners)), "jobs": .int(Int64(counts.jobs)),
        "missing_nodes": .array(missing.map(JSON.string)),
      ])
    }
    let count = "\(counted(counts.jobs, "job")) and \(counted(counts.runners, "runner"))"
    guard let output else { return StandardStreams.error("exported \(count)\n") }
    StandardStreams.out(
      wasComplete ? "\(output) is already complete, with \(count)\n" : "exported \(count) to \(output)\n")
  }
}
