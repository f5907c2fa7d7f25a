import ArgumentParser
import JSONRPC
import JobFiles
import Supervisor
import Terminal

/// `job artifacts`
struct JobArtifacts: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "artifacts", abstract: "Download the artifacts of ended jobs; prints their paths.",
    discussion: """
      With several jobs, an array, a pipeline or a template's run, each job gets a
      directory named after its id, index or step, unless you pass --flatten.

      EXAMPLES
        hero-supervisor job artifacts build-1
        hero-supervisor job artifacts build-1 --list
        hero-supervisor job artifacts array-5f2c --output results --flatten
      """)

  @OptionGroup var client: ClientOptions
  @Argument(help: "The job ids, or one context id.", completion: .jobID) var ids: [String]
  @OptionGroup var download: DownloadOptions
  @Flag(help: "List the artifacts without downloading them.") var list = false
  @OptionGroup var arrays: ArrayFlags

  func run() async throws {
    let node = try NodeConnection.open(client)
    var shortfall = Shortfall()
    let selected = try await jobs(node, &shortfall)
    try await shortfall.check { try await fetch(selected, node) }
  }

  private func fetch(_ selected: [(id: String, name: String?)], _ node: NodeConnection) async throws {
    var rows: [JSON] = []
    if !list { try await download.refuseClashes(among: selected.map(\.id), on: node) }
    var failures = 0
    let width = list ? 32 : download.concurrentJobs
    for start in stride(from: 0, to: selected.count, by: width) {
      let outcomes = await Array(selected[start...].prefix(width)).concurrentMap { job in
        await Result.of { () async throws(CommandFailure) in try await files(of: job.id, inside: job.name, node) }
      }
      for outcome in outcomes {
        do throws(CommandFailure) {
          let found = try outcome.get()
          if !list, !client.json { for row in found { StandardStreams.out(name: row["path"]?.stringValue ?? "") } }
          rows += found
        } catch {
          // Without any node, each further job would wait for the same timeout.
          if selected.count == 1 || error.status == .unreachable && error.code == nil { throw error }
          StandardStreams.error(error.rendered)
          failures += 1
        }
      }
    }
    if failures < selected.count { show(rows) }
    if failures > 0 {
      throw CommandFailure.failed("cannot get the artifacts of \(failures) of \(counted(selected.count, "job"))")
    }
  }

  /// Lists or downloads one job's artifacts.
  private func files(of id: String, inside name: String?, _ node: NodeConnection) async throws(CommandFailure) -> [JSON]
  {
    if list {
      return try await node.call("job.artifacts", ["job_id": .string(id)])["files"]?.elements.map {
        ["job_id": .string(id), "path": $0["path"] ?? .null, "size": $0["size"] ?? .null]
      } ?? []
    }
    let paths = try await download.save(id, declared: nil, inside: name, from: node)
      .map { download.output == "." ? $0 : "\(download.output)/\($0)" }
    return paths.map { ["job_id": .string(id), "path": .string($0)] }
  }

  private func show(_ rows: [JSON]) {
    if client.json { return StandardStreams.out(json: .array(rows)) }
    if rows.isEmpty { return StandardStreams.error("no artifacts\n") }
    guard list else { return }
    let table = Table(
      ["JOB", "BYTES", "PATH"], rightAligned: ["BYTES"], rows: rows.map { $0.cells("job_id", "size", "path") })
    StandardStreams.out(table: table.rendered)
  }

  /// The selected jobs, each with the name of its directory if it needs one.
  private func jobs(_ node: NodeConnection, _ shortfall: inout Shortfall) async throws(CommandFailure) -> [(
    id: String, name: String?
  )] {
    guard ids.count == 1 else { return ids.map { ($0, Self.directoryName($0)) } }
    do throws(CommandFailure) {
      let job = try await node.details(ofJob: ids[0])
      guard job["run"]?["role"]?.stringValue == "closing" else { return [(ids[0], nil)] }
      // A template's run keeps its artifacts in its steps.
      return (job["after"]?.strings ?? []).map { ($0, Self.directoryName(String($0.trimmingPrefix("\(ids[0]).")))) }
    } catch {
      guard error.code == ErrorCode.notFound else { throw error }
      let found: JobQueryResults
      (found, shortfall) = try await arrays.check(on: node).jobs(in: ids[0])
      if let text = found.missing.text() { throw CommandFailure(message: text, status: .unreachable) }
      if found.jobs.isEmpty { throw error }
      let members = found.jobs.reversed().map { $0[cell: "id"] }
      // With `--context`, the ids of a group do not begin with its context.
      let stems = [ids[0][...], members[0].prefix(upTo: members[0].lastIndex(of: ".") ?? members[0].endIndex)]
      let prefix =
        stems.map { "\($0)." }.first { stem in members.allSatisfy { $0.hasPrefix(stem) && $0 != stem } } ?? ""
      return members.map { ($0, Self.directoryName(String($0.trimmingPrefix(prefix)))) }
    }
  }

  /// Escapes what would make an id more or less than one visible directory.
  private static func directoryName(_ id: String) -> String {
    let name = RelativePath.components(id.replacing("%", with: "%25")).joined(separator: "%2F")
    return name.hasPrefix(".") ? "%2E\(name.dropFirst())" : name
  }
}
