import Cluster
import NodeSettings
import Supervisor
import Terminal

/// Writes a store that this process has opened into a file.
package struct ExportRun {
  private let snapshot: StoreSnapshot
  /// The other members of this node's SQLite cluster, whose jobs the export lacks.
  package let missingNodes: [String]

  /// Takes a snapshot of a store opened with `MovableStore.openForExport`.
  package init(_ store: MovableStore, _ configuration: NodeConfiguration) async throws(CommandFailure) {
    missingNodes = store.identity.kind == .sqlite ? configuration.cluster.options.rememberedPeers : []
    snapshot = StoreSnapshot(store, try NodeFiles(configuration), webhooks: configuration.webhooks)
    do throws(JobStoreError) {
      try await snapshot.pin()
      try await snapshot.load()
    } catch {
      throw CommandFailure(message: "cannot read the store", error)
    }
  }

  /// Writes everything after `beginning`, then syncs and closes the file.
  /// - Returns: the numbers in the whole file.
  package func write(
    into file: ExportFile, after beginning: ExportFile.Beginning?
  ) async throws(CommandFailure) -> (jobs: Int, runners: Int) {
    let writer = ExportWriter(snapshot, after: beginning)
    var progress = ProgressLine()
    defer { progress.clear() }
    while !writer.isComplete {
      let bytes: [UInt8]
      do throws(SupervisorError) { bytes = try await writer.next() } catch {
        throw .failed("cannot read the store after \(writer.jobCount) jobs: \(error)")
      }
      try file.write(bytes)
      progress.show("\(writer.jobCount) jobs")
    }
    try file.close()
    return (writer.jobCount, writer.runnerCount)
  }
}
