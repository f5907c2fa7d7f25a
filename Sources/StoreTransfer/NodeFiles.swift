import Cluster
import Glibc
import Gossip
import JSONRPC
import NodeSettings
import Terminal

/// What a node with SQLite keeps beside its store. With PostgreSQL it is in the database, and this is empty.
///
/// Read it before the store's snapshot. A firing or a delivery in between is then repeated under its id, never lost.
struct NodeFiles: Sendable {
  var records: [Record] = []
  /// For each webhook, the log position up to which no delivery is pending.
  var checkpoints: [(webhook: String, position: Int64)] = []
}

extension NodeFiles {
  static func recordFile(_ configuration: NodeConfiguration) -> RecordFile {
    RecordFile(path: "\(configuration.dataDirectory)/records")
  }

  /// Blocking.
  init(_ configuration: NodeConfiguration) throws(CommandFailure) {
    guard case .sqlite = configuration.store else { return }
    do throws(RecordsUnreadable) { records = try Self.recordFile(configuration).read() } catch {
      throw .failed("cannot read \(error.path): \(error.reason)")
    }
    let path = "\(configuration.dataDirectory)/webhooks.json"
    let bytes: [UInt8]
    do throws(FileBytes.Failure) { bytes = try FileBytes.read(path).bytes } catch {
      if error.code == ENOENT { return }
      throw .failed("cannot read \(path): \(error.reason)")
    }
    guard let saved = (try? JSON.parse(bytes))?.objectValue else { throw .failed("cannot read \(path): it is damaged") }
    checkpoints = saved.members.map { ($0.key, $0.value.integerValue ?? 0) }
  }
}
