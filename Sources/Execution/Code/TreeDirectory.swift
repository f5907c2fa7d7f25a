import CDirectories
import Glibc
import JobFiles

/// The directory with a node's prepared trees, and with the layers that `install` has made. Its methods block.
///
///     ID/code     the files, and what `prepare` has added
///     ID/home     the `HOME` of `prepare`
///     ID.ready    the marker, which `prepare` cannot reach
struct TreeDirectory: Sendable {
  /// What is known of a complete tree.
  struct Traits: Sendable {
    /// The layer from which it was copied.
    let layer: String?
    let hasVirtualEnvironment: Bool
    let hasUserPackages: Bool
    /// When its files last got the present time, in nanoseconds on this machine's clock.
    let time: Int
  }

  let path: String

  private static let markerSuffix = ".ready"

  func root(of tree: String) -> String { "\(path)/\(tree)" }
  func code(of tree: String) -> String { "\(root(of: tree))/code" }
  func home(of tree: String) -> String { "\(root(of: tree))/home" }
  private func marker(of tree: String) -> String { root(of: tree) + Self.markerSuffix }

  private func open() throws(FileError) -> WorkDirectory {
    do throws(UnusableWorkDirectory) { return try WorkDirectory(at: path) } catch { throw FileError("\(error)") }
  }

  /// Returns the trees of which anything exists, and those that are complete.
  func list() -> (all: Set<String>, ready: [String: Traits]) {
    guard access(path, F_OK) == 0, let names = try? open().names() else { return ([], [:]) }
    let all = Set(
      names.map { String("\($0)".prefix { $0 != "." }) }.filter { $0.count == 32 && $0.allSatisfy(\.isHexDigit) })
    return (all, Dictionary(uniqueKeysWithValues: all.compactMap { tree in traits(of: tree).map { (tree, $0) } }))
  }

  /// Returns `nil` unless the tree is complete. The marker has the tree's path, since a virtualenv does not survive a
  /// move of the data directory, and on a second line its layer.
  private func traits(of tree: String) -> Traits? {
    func isOpen(_ directory: String) -> Bool {
      var status = stat()
      return lstat(directory, &status) == 0 && status.isDirectory && status.isOpenToOwner
    }
    var status = stat()
    guard let file = try? OpenFile(marker(of: tree), flags: O_RDONLY | O_NOFOLLOW),
      let text = try? file.read(Int(PATH_MAX), at: 0), text.starts(with: code(of: tree).utf8),
      lstat(marker(of: tree), &status) == 0, isOpen(root(of: tree)), isOpen(code(of: tree))
    else { return nil }
    let layer = String(decoding: text.dropFirst(code(of: tree).utf8.count + 1), as: UTF8.self)
    let libraries = (try? OpenFile.names(in: "\(home(of: tree))/.local/lib")) ?? []
    return Traits(
      layer: layer.isEmpty ? nil : layer, hasVirtualEnvironment: OpenFile.isDirectory("\(code(of: tree))/.venv"),
      hasUserPackages: libraries.contains { $0.hasPrefix("python") },
      time: status.st_mtim.tv_sec &* 1_000_000_000 &+ status.st_mtim.tv_nsec)
  }

  private func open(_ directory: String) throws(FileError) -> OpenFile {
    try OpenFile(directory, flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW)
  }

  /// Creates an empty tree, and returns the directory for its files.
  func make(_ tree: String, for account: ProcessExecutor.Account?) throws(FileError) -> OpenFile {
    try remove(tree)
    for place in [root(of: tree), code(of: tree), home(of: tree)] {
      guard mkdir(place, 0o700) == 0 else { throw .system("create", place) }
    }
    let files = try open(code(of: tree))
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
  func complete(_ tree: String, from layer: String?, builtBy account: ProcessExecutor.Account?, sealsHome: Bool)
    throws(FileError) -> Traits
  {
    for place in (sealsHome ? [home(of: tree)] : []) + [code(of: tree)] {
      try TreeWalk.seal(open(place), builder: account?.uid ?? geteuid())
    }
    guard account != nil || chmod(root(of: tree), 0o755) == 0 else { throw .system("write", root(of: tree)) }
    return try mark(tree, from: layer)
  }

  /// A layer's files stay the builder's, by which a copy tells them from others. Only the node can reach them.
  func complete(layer: String) throws(FileError) -> Traits {
    guard chmod(root(of: layer), 0o700) == 0 else { throw .system("protect", root(of: layer)) }
    return try mark(layer, from: nil)
  }

  private func mark(_ tree: String, from layer: String?) throws(FileError) -> Traits {
    let file = try OpenFile(marker(of: tree), flags: O_WRONLY | O_CREAT | O_TRUNC | O_NOFOLLOW, mode: 0o600)
    guard hero_sync_file_system(file.descriptor) == 0 else { throw .system("write", root(of: tree)) }
    try file.append(Array((code(of: tree) + (layer.map { "\n\($0)" } ?? "")).utf8)[...])
    guard fsync(file.descriptor) == 0, let traits = traits(of: tree) else { throw .system("write", marker(of: tree)) }
    return withExtendedLifetime(file) { traits }
  }

  func copy(_ layer: String, into tree: String, builtBy account: ProcessExecutor.Account?) throws(FileError) {
    var status = stat()
    guard lstat(code(of: layer), &status) == 0, status.st_uid == account?.uid ?? geteuid() else {
      throw FileError("another user has installed its dependencies")
    }
    let copy = LayerCopy(of: layer, into: tree, builtBy: account)
    try copy.copy(open(code(of: layer)), into: open(code(of: tree)))
    try copy.copy(open(home(of: layer)), into: open(home(of: tree)))
  }

  /// Gives a tree's files the present time, so that nothing takes them for older than those of a later tree.
  func touch(_ tree: String) throws(FileError) -> Traits? {
    try TreeWalk.touch(open(code(of: tree)))
    utimensat(AT_FDCWD, marker(of: tree), nil, AT_SYMLINK_NOFOLLOW)
    return traits(of: tree)
  }

  /// Whether a job has left all files readable. One with the node's user can change their modes.
  func isIntact(_ tree: String) -> Bool {
    traits(of: tree) != nil && (try? TreeWalk.isReadable(open(code(of: tree)))) == true
  }

  func unmark(_ tree: String) { unlink(marker(of: tree)) }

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
