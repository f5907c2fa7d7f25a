import EventLoop
import Glibc
import NodeSettings
import Supervisor
import Terminal

/// The file `instance` in the data directory: the identity of a node in a store that it shares with others.
///
/// Only one process can lock the directory, so any other lease with this identity in the store belongs to an earlier
/// run of this node, or to a copy of the directory.
struct InstanceFile {
  let identity: String
  /// Differs in a copy of the directory or of the machine, and after a reboot.
  let lockName: String
  private let lock: FileLock
  /// The file that names the last session which stopped cleanly.
  private let stopPath: String

  /// Locks the directory, then reads or creates the identity.
  init(in dataDirectory: String) throws(CommandFailure) {
    do throws(FileLock.Failure) { lock = try FileLock(path: "\(dataDirectory)/instance.lock") } catch {
      switch error {
      case .inUse(let holder):
        throw .failed(
          "the data directory \(dataDirectory) is in use by another node (\(holder))",
          hints: ["give this node its own data directory with --data-dir or HERO_DATA_DIR"])
      case .cannotOpen(let reason): throw .failed("cannot open \(reason)")
      }
    }
    stopPath = "\(dataDirectory)/instance.stopped"
    var status = stat()
    stat("\(dataDirectory)/instance.lock", &status)
    lockName = "\(status.st_dev) \(status.st_ino) \(ProcessTable.bootID())"
    do throws(FileBytes.Failure) {
      identity = try SecretFile.loadOrCreate("\(dataDirectory)/instance", bytes: 16).reveal()
    } catch {
      lock.release()
      throw .failed("cannot read or create this node's identity file: \(error.path): \(error.reason)")
    }
  }

  /// `nil` if the file is missing or unreadable, which only makes the node wait.
  var stoppedSession: Int64? {
    (try? FileBytes.read(stopPath)).flatMap { Int64(String(decoding: $0.bytes.dropLast(), as: UTF8.self)) }
  }

  /// Blocking.
  func noteStop(of session: Int64) throws(UVError) { try DurableFile.write(Array("\(session)\n".utf8), to: stopPath) }

  func release() { lock.release() }
}
