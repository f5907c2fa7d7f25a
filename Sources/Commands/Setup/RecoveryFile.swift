import JSONRPC
import NodeSettings
import SupervisorAPI
import TLS
import Terminal

/// The contents of `recovery.json`.
struct RecoveryFile {
  let credentials: ClusterCredentials
  /// Recorded so that a rebuilt cluster does not expose its keys to jobs.
  let confines: Bool

  var bytes: [UInt8] {
    var object = credentials.reveal().objectValue ?? [:]
    if confines { object["confine"] = true }
    return Array(JSON.object(object).pretty().utf8)
  }

  static func read(_ path: String) throws -> RecoveryFile {
    do {
      let json = try JSON.parse(Array(TextFile.decode(FileBytes.read(path, limit: 1 << 20).bytes).utf8))
      return RecoveryFile(credentials: try ClusterCredentials(json), confines: json["confine"] == .bool(true))
    } catch let error as FileBytes.Failure {
      throw CommandFailure.usage("--recover: cannot read \(path): \(error.reason)")
    } catch {
      // A parser's message could quote a key.
      let reason = (error as? ClusterCredentials.Invalid)?.description ?? "it is not valid JSON"
      throw CommandFailure.usage("--recover: \(path) is not a usable recovery file: \(reason)")
    }
  }
}
