import ArgumentParser
import JobFiles
import Terminal

/// Where `job run` and `job artifacts` save artifacts.
struct DownloadOptions: ParsableArguments {
  @Option(
    name: .shortAndLong, help: ArgumentHelp("Where to save the artifacts.", valueName: "directory"),
    completion: .directory)
  var output = "."
  @Flag(help: "Save all jobs' artifacts in one directory, or none if they clash.") var flatten = false
  @Flag(help: "Let artifacts overwrite existing files.") var force = false

  var choosesPlace: Bool { output != "." || flatten }

  func validate() throws {
    if output.isEmpty { throw ValidationError("--output needs a directory") }
  }

  /// Saves one job's artifacts, and returns their paths below `output`.
  /// - Parameter name: the job's own directory, unless all share one.
  @discardableResult
  func save(
    _ id: String, declared: [String]?, inside name: String?, from node: NodeConnection,
    console: JobConsole = JobConsole()
  ) async throws(CommandFailure) -> [String] {
    try await node.downloadArtifacts(
      of: id, declared: declared, to: output, inside: flatten ? nil : name, force: force, console: console)
  }

  /// How many jobs are saved at a time. With `--flatten` they may share paths, so they take turns.
  var concurrentJobs: Int { flatten ? 1 : 16 }

  /// With `--flatten`, throws if one of these jobs would overwrite another's artifact.
  func refuseClashes(among ids: [String], on node: NodeConnection) async throws(CommandFailure) {
    guard flatten else { return }
    var directory = SharedDirectory()
    let listings = try await ids.concurrentMapUntilFailure(atOnce: 32) { (id) async throws(CommandFailure) in
      try await node.artifacts(of: id)
    }
    for (id, listing) in zip(ids, listings) {
      do throws(FileError) { try directory.add(listing, of: id) } catch {
        throw .failed(
          "--flatten: the artifacts clash, so none was saved: \(error)",
          hints: ["`hero-supervisor job artifacts` without --flatten saves each job's in its own directory"])
      }
    }
  }
}
