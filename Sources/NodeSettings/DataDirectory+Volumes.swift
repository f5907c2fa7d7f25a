import Glibc

// Container platforms mount volumes that others can write: an `emptyDir` has mode 0777, and `fsGroup` adds group access
// to every file at each mount.

extension DataDirectory {
  /// The subdirectory that holds the data on a shared volume.
  static let volumeSubdirectory = "hero-data"
  /// Files of which every data directory that is in use has at least one.
  package static let stateFiles = [configurationFile, "records", "jobs.db", "instance", "admin.secret"]
  static let sharedWriting = mode_t(S_IWGRP | S_IWOTH)

  /// Returns the data directory that `--data-dir` or the environment selects.
  package static func chosen(_ flag: String?, environment: [String: String]) -> String {
    flag.map { onVolume(absolute($0)) } ?? standard(environment: environment)
  }

  /// Returns `path`, or its subdirectory if this user cannot make `path` private. Existing data decides first, so that a
  /// changed owner or mode never leads to an empty store.
  static func onVolume(_ path: String) -> String {
    var status = stat()
    guard stat(path, &status) == 0, status.st_mode & S_IFMT == S_IFDIR, !holdsState(path) else { return path }
    let inner = absolutePath(volumeSubdirectory, relativeTo: path)
    let isShared = status.st_mode & sharedWriting != 0 && !mayTighten(status)
    return isShared || exists(inner) ? inner : path
  }

  /// Whether a node has been set up or has run in the directory.
  package static func holdsState(_ path: String) -> Bool { stateFiles.contains { exists("\(path)/\($0)") } }

  /// Whether anything has this path, even a dangling link.
  package static func exists(_ path: String) -> Bool {
    var status = stat()
    return lstat(path, &status) == 0
  }

  /// A sticky directory, such as /tmp, is shared on purpose.
  private static func mayTighten(_ status: stat) -> Bool {
    status.st_uid == geteuid() && status.st_mode & mode_t(S_ISVTX) == 0
  }

  /// Makes a directory of this user private if others can write it, and likewise the entries directly in it.
  /// - Returns: a warning for the operator if it did.
  /// - Throws: if another user has put something there.
  @discardableResult
  package static func tighten(_ path: String) throws(FileBytes.Failure) -> String? {
    var status = stat()
    guard lstat(path, &status) == 0 else { return nil }
    if status.st_mode & S_IFMT == S_IFLNK, path.hasSuffix("/\(volumeSubdirectory)") {
      let volume = String(path.dropLast(volumeSubdirectory.count))
      guard stat(volume, &status) == 0, status.st_mode & sharedWriting == 0 else {
        throw FileBytes.Failure(path: path, reason: "is a symbolic link on a shared volume; remove it", code: EPERM)
      }
    }
    guard stat(path, &status) == 0, status.st_mode & sharedWriting != 0, mayTighten(status) else { return nil }
    guard let directory = opendir(path) else { throw FileBytes.Failure(path: path, code: errno) }
    defer { closedir(directory) }
    // Close the directory first, so that no entry changes after its check.
    guard fchmod(dirfd(directory), 0o700) == 0 else { throw FileBytes.Failure(path: path, code: errno) }
    do throws(FileBytes.Failure) { try tightenEntries(of: directory, at: path) } catch {
      // Otherwise the next start would skip the check.
      fchmod(dirfd(directory), status.st_mode & 0o7777)
      throw error
    }
    return "\(path) was writable by other users (mode \(String(status.st_mode & 0o7777, radix: 8))) and is now private"
  }

  private static func tightenEntries(of directory: OpaquePointer, at path: String) throws(FileBytes.Failure) {
    while let entry = readdir(directory) {
      let name = withUnsafeBytes(of: &entry.pointee.d_name) { String(decoding: $0.prefix { $0 != 0 }, as: UTF8.self) }
      var status = stat()
      guard name != ".", name != "..", fstatat(dirfd(directory), name, &status, AT_SYMLINK_NOFOLLOW) == 0 else {
        continue
      }
      guard status.st_uid == geteuid() || status.st_uid == 0 else {
        throw FileBytes.Failure(
          path: path,
          reason: "is writable by other users, and \(name) in it belongs to uid \(status.st_uid); remove that",
          code: EPERM)
      }
      guard status.st_mode & S_IFMT != S_IFLNK, status.st_mode & sharedWriting != 0, mayTighten(status) else {
        continue
      }
      // Keep the search permission that jobs of other users need for `work`.
      guard fchmodat(dirfd(directory), name, status.st_mode & 0o711, 0) == 0 else {
        throw FileBytes.Failure(path: "\(path)/\(name)", code: errno)
      }
    }
  }
}
