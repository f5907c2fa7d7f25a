import EventLoop
import Glibc
import JSONRPC

/// `webhooks.json`: for each webhook, the log position up to which no delivery is pending. All calls block.
struct CheckpointFile: Sendable {
  let path: String

  /// Where a file that could not be read is kept, until the operator deletes it.
  var damagedPath: String { "\(path).damaged" }
  var hasDamagedCopy: Bool { access(damagedPath, F_OK) == 0 }

  /// Returns the checkpoints that can be read, and why others cannot. A missing file counts as empty.
  func read() -> (checkpoints: JSONObject, damage: String?) {
    // The mode "e" sets close-on-exec, so that jobs do not inherit the descriptor.
    guard let file = fopen(path, "re") else {
      return ([:], errno == ENOENT ? nil : UVError(errno: errno, operation: "open").message)
    }
    defer { fclose(file) }
    var (bytes, buffer) = ([UInt8](), [UInt8](repeating: 0, count: 1 << 16))
    while case let count = fread(&buffer, 1, 1 << 16, file), count > 0 { bytes += buffer[..<count] }
    guard let saved = (try? JSON.parse(bytes))?.objectValue else { return ([:], "it is not a JSON object") }
    let valid = saved.members.filter { $0.value.integerValue.map { $0 >= 0 } ?? false }
    return (JSONObject(members: valid), valid.count == saved.count ? nil : "it has an invalid position")
  }

  /// Keeps the file under `damagedPath`. If possible, it also stays in place, so that a crash does not hide the damage.
  func keepDamaged() {
    unlink(damagedPath)
    if link(path, damagedPath) != 0 { rename(path, damagedPath) }
  }
}
