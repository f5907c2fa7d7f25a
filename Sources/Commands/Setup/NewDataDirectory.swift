import Cluster
import EventLoop
import Glibc
import Gossip
import NodeSettings
import Terminal

/// A data directory that is being set up. If that fails, every change is undone.
final class NewDataDirectory {
  private let path: String
  /// The files and directories to remove on failure, oldest first.
  private var created: [String] = []
  /// The files of an adopted node that have been replaced, and are kept with `formerSuffix`.
  private var replaced: [String] = []

  private static let formerSuffix = ".before-cluster"
  private static let adoptable: [String] =
    DataDirectory.stateFiles + [ClusterCredentials.Part.secretKeys, .clusterKeys, .postgresURL].map(\.rawValue)

  private init(_ path: String) { self.path = path }

  /// Throws if the directory holds a node's state, or any file that a setup writes.
  /// - Parameter adopts: allows the files of a single node.
  static func requireUnused(_ path: String, adopts: Bool) throws(CommandFailure) {
    let names =
      DataDirectory.stateFiles + ClusterCredentials.Part.allCases.map(\.rawValue)
      + [NodePlan.certificateFile, NodePlan.keyFile, NodePlan.recoveryFile]
    let present = names.filter { DataDirectory.exists("\(path)/\($0)") }
    let obstacles = present.filter { !adoptable.contains($0) }
    if adopts, !obstacles.isEmpty {
      throw .usage("--adopt would overwrite \(obstacles.joined(separator: ", ")) in \(path); move them away")
    }
    guard !adopts, let found = present.first else { return }
    let adoption = obstacles.isEmpty ? ["to make that node the first of a cluster, use `cluster init --adopt`"] : []
    throw .usage(
      "\(path) already holds a node's state (\(found)); nothing was changed",
      hints: adoption + ["choose another --data-dir, or stop that node and move its files away"])
  }

  /// Creates and locks the directory, and lets `body` fill it. Root becomes the owner of an existing one, for good.
  static func fill<Value>(_ path: String, adopts: Bool = false, _ body: (NewDataDirectory) async throws -> Value)
    async throws -> Value
  {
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
      try requireUnused(path, adopts: adopts)
      return try await body(directory)
    } catch {
      for path in directory.created.reversed() { remove(path) }
      for path in directory.replaced { rename(path + formerSuffix, path) }
      throw error
    }
  }

  /// Dropping root, unlike chown(2) afterwards, cannot be misled by links that the owner has planted.
  static func becomeOwner(of path: String) throws(CommandFailure) {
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

  /// Writes a file with mode 0600.
  func write(_ bytes: [UInt8], as name: String) throws(CommandFailure) {
    let file = "\(path)/\(name)"
    if DataDirectory.exists(file) {
      if (try? FileBytes.read(file).bytes) == bytes { return }
      guard link(file, file + Self.formerSuffix) == 0 else {
        throw .failed("cannot create \(file)\(Self.formerSuffix): \(errorText(errno))")
      }
      replaced.append(file)
      return try add(name) { (path) throws(UVError) in try DurableFile.write(bytes, to: path) }
    }
    try add(name) { (path) throws(UVError) in try DurableFile.write(bytes, to: path, replaces: false) }
  }

  /// Writes the replicated records with which the node starts. It must come last, since it keeps no former file.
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
