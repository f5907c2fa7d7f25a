import EventLoop
import Glibc
import JSONRPC
import NodeSettings
import Supervisor
import Terminal

/// The file `store-move.json`. While it exists, a node does not start with any store before it has read the ledger.
package struct MoveNote: Sendable {
  let attempt: Int
  package let url: Secret
  let node: NodeName
  /// The path of the SQLite file, which the configuration stops naming during the move.
  let sqlite: String
  /// The runners of the peers, in case one of them is given up.
  let runnersOfPeers: [RegisteredRunner]
  package let isDrained: Bool
  let leaseSeconds: Double?

  static func path(in dataDirectory: String) -> String { "\(dataDirectory)/store-move.json" }

  /// Blocking.
  /// - Returns: `nil` if the node takes part in no move.
  package static func read(in dataDirectory: String) throws(CommandFailure) -> MoveNote? {
    let path = path(in: dataDirectory)
    let bytes: [UInt8]
    do throws(FileBytes.Failure) { bytes = try FileBytes.read(path).bytes } catch {
      if error.code == ENOENT { return nil }
      throw .failed("cannot read \(path): \(error.reason)")
    }
    // A parser's message could quote the password.
    guard let json = try? JSON.parse(bytes) else { throw .failed("cannot read \(path): it is not valid JSON") }
    do throws(ExportLineError) {
      let fields = try ExportFields(json, "the note")
      return MoveNote(
        attempt: Int(try fields.integer("attempt")), url: Secret(try fields.text("url")), node: try fields.name("node"),
        sqlite: try fields.text("sqlite"),
        runnersOfPeers: try fields.list("runners").map { runner throws(ExportLineError) in try RegisteredRunner(runner)
        }, isDrained: json["drained"] == true, leaseSeconds: json["lease_seconds"]?.doubleValue)
    } catch {
      throw .failed("\(path) \(error.reason)")
    }
  }

  /// Blocking.
  func write(in dataDirectory: String) throws(UVError) {
    let json: JSON = [
      "attempt": .int(Int64(attempt)), "url": .string(url.reveal()), "node": .string(node.rawValue),
      "sqlite": .string(sqlite), "runners": .array(runnersOfPeers.map { .exported($0) }),
      "drained": .bool(isDrained), "lease_seconds": leaseSeconds.map(JSON.double) ?? .null,
    ]
    try DurableFile.write(Array(json.pretty().utf8), to: Self.path(in: dataDirectory))
  }

  /// Blocking. If a power loss brings the file back, the ledger leads to the same outcome again.
  static func remove(in dataDirectory: String) throws(CommandFailure) {
    let path = path(in: dataDirectory)
    guard unlink(path) == 0 || errno == ENOENT else { throw .failed("cannot delete \(path): \(errorText(errno))") }
  }
}
