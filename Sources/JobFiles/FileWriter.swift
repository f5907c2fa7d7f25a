import EventLoop
import ExactText
import Glibc

/// Writes files below a directory. It follows no link, and a file gets its name only when it is complete.
package final class FileWriter: @unchecked Sendable {
  // @unchecked: `write` lends it to one thread at a time.
  private let root: OpenFile
  private let overwrites: Bool
  private let owner: (uid: uid_t, gid: gid_t)?
  private var partial: (file: OpenFile, parent: OpenFile, name: String, isLinked: Bool)?
  /// The times of the tree that is being written.
  private var times: [ExactText: Int64] = [:]

  package init(in root: OpenFile, overwrites: Bool = false, owner: (uid: uid_t, gid: gid_t)? = nil) {
    (self.root, self.overwrites, self.owner) = (root, overwrites, owner)
  }

  deinit { if let partial { unlinkat(partial.parent.descriptor, partial.name, 0) } }

  /// Writes nothing if something is in the way of any file. A file that already has the right content is not in the way.
  /// - Parameter fetch: returns the contents of chunks.
  package func write(
    _ tree: FileTree, progress: FileProgress = { _, _ in }, fetch: ([String]) async throws -> [[UInt8]]
  ) async throws {
    times = tree.times
    let (files, links, directories) = try await SideThreads.files.run { [self] in
      let (all, links) = try plan(tree)
      let directories = newDirectories(in: tree)
      let files = overwrites ? all : all.filter { (try? isPresent($0)) != true }
      for file in files { try checkWay(of: file) }
      for file in files where file.size == 0 {
        if file.kind == .directory {
          _ = try directory(of: file, creates: true)
        } else {
          try append([], to: file, at: 0)
        }
      }
      return (files, links, directories)
    }
    let total = files.totalBytes
    var done = 0
    for batch in files.places.batches {
      let chunks = try await fetch(batch.map(\.name))
      guard chunks.map(\.count) == batch.map(\.size) else {
        throw FileError("\"\(files[batch[0].file].path)\" arrived incomplete")
      }
      try await SideThreads.files.run { [self] in
        for (place, data) in zip(batch, chunks) { try append(data, to: files[place.file], at: place.offset) }
      }
      done += batch.reduce(0) { $0 + $1.size }
      progress(done, total)
    }
    if links.isEmpty, directories.isEmpty { return }
    try await SideThreads.files.run { [self] in
      for (path, text) in links { try makeLink(FileEntry(path: path.rawValue), text) }
      // Last, since each new entry changes the time of its directory.
      for (path, time) in directories {
        try directory(of: FileEntry(path: path.rawValue, kind: .directory), creates: false)?
          .setModificationTime(nanoseconds: time)
      }
    }
  }

  /// Creates links whose targets need not exist. It blocks.
  package func makeLinks(_ links: [ExactText: String]) throws(FileError) {
    for (path, text) in links { try makeLink(FileEntry(path: path.rawValue), text) }
  }

  /// Creates something that patterns such as `*/stdout` match but that not even root can open: a socket without a
  /// server, or else a directory. It blocks.
  package func makeUnreadable(_ path: String) throws(FileError) {
    let entry = FileEntry(path: path)
    try checkWay(of: entry)
    let (parent, name) = (try directory(of: entry, creates: true)!, RelativePath.components(path).last!)
    defer { withExtendedLifetime(parent) {} }
    guard mknodat(parent.descriptor, name, S_IFSOCK, 0) == 0 || mkdirat(parent.descriptor, name, 0o777) == 0 else {
      throw .system("create", path)
    }
  }

  /// Returns the entries to write and the links to create. A copy from an earlier download stays a copy.
  private func plan(_ given: FileTree) throws(FileError) -> (files: [FileEntry], links: [ExactText: String]) {
    var (tree, missing) = (given, given.links)
    for (path, text) in given.links {
      let (entry, name) = (FileEntry(path: path.rawValue), RelativePath.components(path.rawValue).last!)
      try RelativePath.check(entry.path)
      guard let parent = try directory(of: entry, creates: false) else { continue }
      let type = parent.type(of: name)
      if type == S_IFDIR || type == S_IFREG && !overwrites {
        (tree.links[path], missing[path]) = (nil, nil)
      } else if OpenFile.linkText(name, in: parent)?.isExactly(text) == true {
        missing[path] = nil
      } else {
        try checkWay(of: entry)
      }
    }
    return (tree.originals, missing)
  }

  /// The times of the directories that do not exist yet. The others are not this tree's to change.
  private func newDirectories(in tree: FileTree) -> [ExactText: Int64] {
    var times = tree.times.filter { tree.links[$0.key] == nil && !tree.isInsideLink($0.key.rawValue) }
    for file in tree.files where file.kind != .directory { times[ExactText(file.path)] = nil }
    return times.filter {
      (try? directory(of: FileEntry(path: $0.key.rawValue, kind: .directory), creates: false)) == nil
    }
  }

  private func makeLink(_ entry: FileEntry, _ text: String) throws(FileError) {
    let (parent, name) = (try directory(of: entry, creates: true)!, RelativePath.components(entry.path).last!)
    defer { withExtendedLifetime(parent) {} }
    if overwrites { unlinkat(parent.descriptor, name, 0) }
    guard symlinkat(text, parent.descriptor, name) == 0 else { throw .system("create the link", entry.path) }
    if let owner, fchownat(parent.descriptor, name, owner.uid, owner.gid, AT_SYMLINK_NOFOLLOW) != 0 {
      throw .system("change the owner of", entry.path)
    }
  }

  private func isPresent(_ entry: FileEntry) throws(FileError) -> Bool {
    try RelativePath.check(entry.path)
    guard entry.kind != .directory, let parent = try directory(of: entry, creates: false),
      let found = Self.regularFile(for: entry, in: parent), found.status.st_size == entry.size,
      entry.kind == .file || found.status.st_mode & S_IXUSR != 0
    else { return false }
    defer { withExtendedLifetime(found) {} }
    let file = try OpenFile(found.handle, flags: O_RDONLY)
    for place in [entry].places where Chunk.name(of: try file.read(place.size, at: place.offset)) != place.name {
      return false
    }
    return true
  }

  private static func regularFile(for entry: FileEntry, in parent: OpenFile) -> OpenFile? {
    let name = RelativePath.components(entry.path).last!
    let file = try? OpenFile(name, in: parent, flags: OpenFile.locating | O_NOFOLLOW)
    return file.flatMap { $0.status.st_mode & S_IFMT == S_IFREG ? $0 : nil }
  }

  private func checkWay(of file: FileEntry) throws(FileError) {
    try RelativePath.check(file.path)
    guard let parent = try directory(of: file, creates: false), file.kind != .directory,
      let type = parent.type(of: RelativePath.components(file.path).last!)
    else { return }
    if type == S_IFDIR { throw FileError("\"\(file.path)\" is a directory") }
    if !overwrites { throw FileError("\"\(file.path)\" already exists") }
  }

  /// Opens a file's parent, or a directory itself; `nil` if it does not exist. With `overwrites`, a link on the way
  /// counts as missing, and a directory replaces it.
  private func directory(of file: FileEntry, creates: Bool) throws(FileError) -> OpenFile? {
    var current = root
    for name in RelativePath.components(file.path).dropLast(file.kind == .directory ? 0 : 1) {
      var type = current.type(of: name)
      if type == S_IFLNK, overwrites {
        guard creates else { return nil }
        guard unlinkat(current.descriptor, name, 0) == 0 else { throw .system("replace the link in", file.path) }
        type = nil
      }
      if type == nil {
        guard creates else { return nil }
        guard mkdirat(current.descriptor, name, 0o777) == 0 || errno == EEXIST else {
          throw .system("create", file.path)
        }
      }
      do throws(FileError) {
        current = try OpenFile(name, in: current, flags: O_RDONLY | O_DIRECTORY | O_NOFOLLOW, label: file.path)
      } catch {
        throw type == S_IFLNK ? FileError("\"\(file.path)\" would be written through the link \"\(name)\"") : error
      }
      if type == nil { try assignOwner(current) }
    }
    return current
  }

  /// Prefers a file without a name, of which a killed process leaves nothing behind.
  private func begin(_ entry: FileEntry, in parent: OpenFile) throws(FileError) {
    let name = OpenFile.temporaryName()
    var mode: mode_t = entry.kind == .executable ? 0o777 : 0o666
    // Overwriting a private file must not expose it.
    if overwrites, let former = Self.regularFile(for: entry, in: parent) { mode &= former.status.st_mode | S_IRWXU }
    if let file = try? OpenFile(".", in: parent, flags: O_WRONLY | OpenFile.unnamed, mode: mode, label: entry.path),
      access(file.handle, F_OK) == 0
    {
      partial = (file, parent, name, false)
    } else {
      let file = try OpenFile(name, in: parent, flags: O_WRONLY | O_CREAT | O_EXCL, mode: mode, label: entry.path)
      partial = (file, parent, name, true)
    }
  }

  private func append(_ data: [UInt8], to entry: FileEntry, at offset: Int) throws(FileError) {
    if offset == 0, let parent = try directory(of: entry, creates: true) {
      try begin(entry, in: parent)
    }
    let file = partial!.file
    try file.append(data[...])
    guard offset + data.count == entry.size else { return }
    if let time = times[ExactText(entry.path)] { try file.setModificationTime(nanoseconds: time) }
    try publish(entry)
    partial = nil
  }

  /// Gives the complete file its name. A link never replaces a file, but not every file system has links.
  private func publish(_ entry: FileEntry) throws(FileError) {
    let (file, parent, temporary, isLinked) = partial!
    let (name, directory) = (RelativePath.components(entry.path).last!, parent.descriptor)
    func link(as name: String) -> Bool { linkat(AT_FDCWD, file.handle, directory, name, AT_SYMLINK_FOLLOW) == 0 }
    if !isLinked, link(as: name) { return try assignOwner(file) }
    guard isLinked || link(as: temporary) else { throw .system("create", entry.path) }
    try assignOwner(file)
    if !overwrites, linkat(directory, temporary, directory, name, 0) == 0 {
      unlinkat(directory, temporary, 0)
      return
    }
    try checkWay(of: entry)
    guard renameat(directory, temporary, directory, name) == 0 else { throw .system("create", entry.path) }
  }

  private func assignOwner(_ file: OpenFile) throws(FileError) {
    if let owner, fchown(file.descriptor, owner.uid, owner.gid) != 0 {
      throw .system("change the owner of", file.label)
    }
  }
}
