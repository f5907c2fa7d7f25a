import Cluster
import Configuration
import EventLoop
import Glibc
import Gossip
import Terminal

/// A data directory that is being set up. If that fails, everything created for it is removed.
final class NewDataDirectory {
  private let path: String
  /// The files and directories to remove on failure, oldest first.
  private var created: [String] = []

  private init(_ path: String) { self.path = path }

  /// Throws if the directory holds a node's state, or any file that a setup writes.
  static func requireUnused(_ path: String) throws(CommandFailure) {
    let names =
      DataDirectory.stateFiles + ClusterCredentials.Part.allCases.map(\.rawValue)
      + [NodePlan.certificateFile, NodePlan.keyFile, NodePlan.recoveryFile]
    guard let found = names.first(where: { DataDirectory.exists("\(path)/\($0)") }) else { return }
    throw .usage(
      "\(path) already holds a node's state (\(found)); nothing was changed",
      hints: ["choose another --data-dir, or stop that node and move its files away"])
  }

  /// Creates and locks the directory, and lets `body` fill it. Root becomes the owner of an existing one, for good.
  static func fill(_ path: String, _ body: (NewDataDirectory) async throws -> Void) async throws {
    try becomeOwner(of: path)
    let directory = NewDataDirectory(path)
    var lock: Int32 = -1
    defer { if lock >= 0 { close(lock) } }
    do {
      try directory.create()
      lock = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
      guard lock >= 0, access(path, W_OK) == 0 else {
        throw CommandFailure.usage("cannot write to the data directory \(path): \(errorText(errno))")
      }
      guard flock(lock, LOCK_EX | LOCK_NB) == 0 || errno != EWOULDBLOCK else {
        directory.created = []
        throw CommandFailure.usage("another command is setting up \(path)")
      }
      try requireUnused(path)
      try await body(directory)
    } catch {
      for path in directory.created.reversed() { remove(path) }
      throw error
    }
  }

  /// Dropping root, unlike chown(2) afterwards, cannot be misled by links that the owner has planted.
  private static func becomeOwner(of path: String) throws(CommandFailure) {
    var status = stat()
    guard geteuid() == 0, stat(path, &status) == 0, status.st_uid != 0 else { return }
    let group = getpwuid(status.st_uid)?.pointee.pw_gid ?? status.st_gid
    guard setgroups(0, nil) == 0, setgid(group) == 0, setuid(status.st_uid) == 0 else {
      throw .failed("cannot become the owner of \(path) (uid \(status.st_uid)): \(errorText(errno))")
    }
  }

  private func create() throws(CommandFailure) {
    var ancestor = ""
    for component in path.split(separator: "/") {
      ancestor += "/\(component)"
      // A failure is reported by `prepare`.
      if mkdir(ancestor, 0o700) == 0 { created.append(ancestor) }
    }
    do throws(FileBytes.Failure) { try DataDirectory.prepare(path) } catch {
      throw .usage("cannot use the data directory \(error.path): \(error.reason)")
    }
  }

  /// Writes a new file with mode 0600.
  func write(_ bytes: [UInt8], as name: String) throws(CommandFailure) {
    try add(name) { (path) throws(UVError) in try DurableFile.write(bytes, to: path, replaces: false) }
  }

  /// Writes the replicated records with which the node starts.
  func write(_ records: [Record]) throws(CommandFailure) {
    try add("records") { (path) throws(UVError) in try RecordFile(path: path).write(records) }
  }

  private func add(_ name: String, by write: (String) throws(UVError) -> Void) throws(CommandFailure) {
    do throws(UVError) { try write("\(path)/\(name)") } catch {
      throw .failed("cannot write \(path)/\(name): \(error.message)")
    }
    created.append("\(path)/\(name)")
  }
}
