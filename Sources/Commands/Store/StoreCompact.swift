import ArgumentParser
import JSONRPC
import NodeSettings
import StoreTransfer
import Supervisor
import Terminal

/// `hero-supervisor store compact`: returns the space of deleted jobs to the file system.
struct StoreCompact: AsyncParsableCommand {
  static let configuration = CommandConfiguration(
    commandName: "compact", abstract: "Return the space of deleted jobs to the file system.",
    discussion: """
      The command copies the remaining data, and first checks that there is room for
      the copy. It deletes no jobs, and is safe to interrupt.

      An SQLite store must not be in use: stop its node, compact, start it again.
      A PostgreSQL store may be in use, but calls wait or fail during the copy.

      EXAMPLES
        hero-supervisor store compact
        hero-supervisor store compact --config cluster.json --json
      """)

  @OptionGroup var store: StoreOptions
  @Flag(help: "Print the sizes as JSON.") var json = false

  func run() async throws {
    let sizes: (before: Int, after: Int)
    if case .sqlite(let path) = try store.load().store {
      sizes = try StoreCompaction.run(onFile: path)
    } else {
      sizes = try await store.withStore(MovableStore.openForExport) { store, _ in
        try await StoreCompaction.run(onShared: store)
      }
    }
    let summary: JSON = ["bytes_before": .int(Int64(sizes.before)), "bytes_after": .int(Int64(sizes.after))]
    if json { return StandardStreams.out(json: summary) }
    StandardStreams.out("compacted the store from \(sizeText(sizes.before)) to \(sizeText(sizes.after))\n")
  }
}
