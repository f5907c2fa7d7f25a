import PostgresJobStore
import SQLiteJobStore
import Terminal

/// Compacts a store for the command line. Both functions return its sizes in bytes.
package enum StoreCompaction {
  package static func run(onFile path: String) throws -> (before: Int, after: Int) {
    do { return try SQLiteCompaction.run(path: path) } catch SQLiteJobStoreError.inUse(let holder) {
      throw CommandFailure.failed(
        "the store \(path) is in use by a node (\(holder))", hints: ["stop the node, compact, and start it again"])
    } catch {
      throw CommandFailure.failed("cannot compact the store \(path): \(error)")
    }
  }

  package static func run(onShared store: MovableStore) async throws -> (before: Int, after: Int) {
    guard case .postgres(let shared) = store else { throw CommandFailure.failed("the store is not shared") }
    do { return try await shared.compact() } catch { throw CommandFailure.failed("cannot compact the store: \(error)") }
  }
}
