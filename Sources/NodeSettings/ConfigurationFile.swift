import EventLoop
import Glibc
import JSONRPC
import Terminal

/// A configuration file that the program changes. Comments outside the changed sections stay.
package struct ConfigurationFile {
  /// Without symbolic links, which a rewrite would otherwise replace.
  private let path: String
  private var directory: String { "/" + path.split(separator: "/").dropLast().joined(separator: "/") }

  /// The file that a node has read, or else the one that its next start would read.
  package init(of node: NodeConfiguration) {
    let named = DataDirectory.absolute(node.file ?? DataDirectory.configuration(in: node.dataDirectory))
    let resolved = realpath(named, nil)
    defer { free(resolved) }
    path = resolved.map { String(cString: $0) } ?? named
  }

  /// Throws unless `change` can replace the file. Blocking.
  package func requireReplaceable() throws(CommandFailure) {
    func refusal(_ reason: String) -> CommandFailure { .failed("cannot rewrite \(path): \(reason)") }
    guard access(directory, W_OK) == 0 else { throw refusal(errorText(errno)) }
    var status = stat()
    guard stat(path, &status) == 0 else { return }
    guard status.st_mode & S_IFMT == S_IFREG else { throw refusal("it is not a regular file") }
    guard access(path, W_OK) == 0 else { throw refusal(errorText(errno)) }
    // Only this reveals a file that is mounted by itself, as in a container, and so cannot be renamed over.
    let probe = "\(path).\(getpid())"
    if link(path, probe) == 0 { unlink(probe) } else if errno == EXDEV { throw refusal("it is a mount point") }
  }

  /// Replaces the sections that `decide` returns for the current settings. Blocking.
  package func change(_ decide: (_ settings: JSON, _ directory: String) -> JSONObject) throws(CommandFailure) {
    // Several nodes of one machine may share the file.
    let lock = open(directory, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    defer { if lock >= 0 { close(lock) } }
    flock(lock, LOCK_EX)
    var status = stat()
    let exists = stat(path, &status) == 0
    do {
      var text = exists ? try TextFile.decode(FileBytes.read(path).bytes) : "{}\n"
      let sections = decide(try ConfigurationText.parse(text), directory).members
      if sections.isEmpty { return }
      for (key, value) in sections { text = try ConfigurationText.setting(key, to: value, in: text) }
      try DurableFile.write(Array(text.utf8), to: path, mode: exists ? status.st_mode & 0o777 : 0o600)
    } catch {
      throw .failed("cannot rewrite \(path): \(error)")
    }
    // A node that may not give the file away keeps it.
    if exists { chown(path, status.st_uid, status.st_gid) }
  }
}
