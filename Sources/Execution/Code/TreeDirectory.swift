import CDirectories
import Glibc
import JobFiles

/// The directory with a node's prepared trees. Its methods block.
///
///     ID/code     the files, and what `prepare` has added
///     ID/home     the `HOME` of `prepare`
///     ID.ready    the marker, which `prepare` cannot reach
struct TreeDirectory: Sendable {
  let path: String

  private static let markerSuffix = ".ready"
  private static let maximumDepth = 200

  func root(of tree: String) -> String { "\(path)/\(tree)" }
  func code(of tree: String) -> String { "\(root(of: tree))/code" }
  func home(of tree: String) -> String { "\(root(of: tree))/home" }
  private func marker(of tree: String) -> String { root(of: tree) + Self.markerSuffix }

  private func open() throws(FileError) -> WorkDirectory {
    do throws(UnusableWorkDirectory) { return try WorkDirectory(at: path) } catch { throw FileError("\(error)") }
  }

  /// Returns the trees of which anything exists, and those that are complete.
  func list() -> (all: Set<String>, ready: Set<String>) {
    guard access(path, F_OK) == 0, let names = try? open().names() else { return ([], []) }
    let all = Set(
      names.map { String("\($0)".prefix { $0 != "." }) }.filter { $0.count == 32 && $0.allSatisfy(\.isHexDigit) })
    return (all, all.filter(isComplete))
  }

  /// The marker has the tree's path, since a virtualenv does not survive a move of the data directory.
  private func isComplete(_ tree: String) -> Bool {
    let text = try? OpenFile(marker(of: tree), flags: O_RDONLY | O_NOFOLLOW).read(Int(PATH_MAX), at: 0)
    return text == Array(code(of: tree).utf8) && OpenFile.isDirectory(code(of: tree))
  }

  /// Creates an empty tree, and returns the directory for its files.
  func make(_ tree: String, for account: ProcessExecutor.Account?) throws(FileError) -> OpenFile {
    try remove(tree)
    for place in [root(of: tree), code(of: tree), home(of: tree)] {
      guard mkdir(place, 0o700) == 0 else { throw .system("create", place) }
    }
    let files = try OpenFile(code(of: tree), flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
    guard let account else { return files }
    for place in [code(of: tree), home(of: tree)] where lchown(place, account.uid, account.gid) != 0 {
      throw .system("change the owner of", place)
    }
    // The root stays the node's, so that the user cannot put a link in the place of the other two.
    guard lchown(root(of: tree), geteuid(), account.gid) == 0, chmod(root(of: tree), 0o750) == 0 else {
      throw .system("change the owner of", root(of: tree))
    }
    return files
  }

  /// Makes a tree's files read-only and durable, and then writes its marker.
  /// - Parameter sealsHome: whether the same is done to what `prepare` has installed in its `HOME`.
  func complete(_ tree: String, builtBy account: ProcessExecutor.Account?, sealsHome: Bool) throws(FileError) {
    if sealsHome {
      let installed = try OpenFile(home(of: tree), flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
      try seal(installed, builder: account?.uid ?? geteuid(), depth: 0)
    }
    let files = try OpenFile(code(of: tree), flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
    try seal(files, builder: account?.uid ?? geteuid(), depth: 0)
    guard account != nil || chmod(root(of: tree), 0o755) == 0, hero_sync_file_system(files.descriptor) == 0 else {
      throw .system("write", root(of: tree))
    }
    let file = try OpenFile(marker(of: tree), flags: O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, mode: 0o600)
    try file.append(Array(code(of: tree).utf8)[...])
    guard fsync(file.descriptor) == 0 else { throw .system("write", marker(of: tree)) }
  }

  /// Works on descriptors, and only on the builder's own files, so that no link can redirect it.
  private func seal(_ file: OpenFile, builder: uid_t, depth: Int) throws(FileError) {
    defer { withExtendedLifetime(file) {} }
    var status = stat()
    guard fstat(file.descriptor, &status) == 0, status.st_uid == builder else { return }
    let mode: mode_t = status.st_mode & S_IFMT == S_IFDIR || status.st_mode & S_IXUSR != 0 ? 0o555 : 0o444
    guard builder == geteuid() || fchown(file.descriptor, geteuid(), getegid()) == 0, fchmod(file.descriptor, mode) == 0
    else { throw .system("protect", path) }
    guard status.st_mode & S_IFMT == S_IFDIR else { return }
    guard depth < Self.maximumDepth else { throw FileError("it is more than \(Self.maximumDepth) directories deep") }
    let entries = EntryBuffer()
    while entries.read(file.descriptor) {
      while let entry = entries.next() {
        guard fstatat(file.descriptor, entry.name, &status, AT_SYMLINK_NOFOLLOW) == 0,
          [S_IFDIR, S_IFREG].contains(status.st_mode & S_IFMT)
        else { continue }
        let child = openat(file.descriptor, entry.name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
        if child < 0, errno == EACCES { continue }
        guard child >= 0 else { throw .system("open", String(cString: entry.name)) }
        try seal(OpenFile(adopting: child, label: path), builder: builder, depth: depth + 1)
      }
    }
  }

  /// Follows no link. The marker goes first, so that a crash leaves no partial tree that counts as ready.
  func remove(_ tree: String) throws(FileError) {
    let directory = try open()
    if unlink(marker(of: tree)) == 0 { fsync(directory.descriptor) }
    let outcome = TreeRemoval.run(FileName(tree), in: directory, until: .now + .seconds(600))
    if outcome.isGone { return }
    let reason = outcome.refused.map { "\($0.path): \(String(cString: strerror($0.code)))" } ?? "it takes too long"
    throw FileError("cannot delete \(root(of: tree)): \(reason)")
  }
}
