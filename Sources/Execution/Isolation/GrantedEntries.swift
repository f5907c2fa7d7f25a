import Glibc

/// The entries of the directories above the private paths, at one moment.
///
/// Confinement grants each of them by its inode, so a process loses access to one that is replaced, and has none
/// to a new one. It blocks on I/O.
struct GrantedEntries: Sendable {
  private struct Listing: Sendable {
    /// When the directory last changed, in nanoseconds.
    var changed: Int
    let inodes: [String: UInt64]
  }

  private var listings: [String: Listing] = [:]
  private let hidden: Set<String>
  /// The paths that name another file by now, as of the last `refresh`.
  private(set) var replaced: Set<String> = []
  private var addedByDirectory: [String: [String]] = [:]
  /// The new entries, except those that were granted under another name.
  var added: [String] { Array(addedByDirectory.values.joined()) }

  init(_ confinement: Confinement) {
    hidden = Set(confinement.privatePaths.map { Sandbox.realPath($0) ?? $0 })
    for directory in Set(confinement.privatePaths.flatMap(Self.ancestors))
    where !hidden.contains(where: { Sandbox.path(directory, isIn: $0) }) {
      listings[directory] = Listing(changed: Self.changeTime(of: directory), inodes: Self.inodes(in: directory))
    }
  }

  mutating func refresh() {
    for (directory, listing) in listings {
      let changed = Self.changeTime(of: directory)
      guard changed != listing.changed else { continue }
      listings[directory]?.changed = changed
      let (present, granted) = (
        Self.inodes(in: directory).filter { !hidden.contains($0.key) }, Set(listing.inodes.values)
      )
      addedByDirectory[directory] = present.filter { listing.inodes[$0.key] == nil && !granted.contains($0.value) }.map(
        \.key)
      for (path, inode) in present {
        if listing.inodes[path, default: inode] == inode { replaced.remove(path) } else { replaced.insert(path) }
      }
    }
  }

  /// The directories above a path, with links resolved.
  static func ancestors(of path: String) -> [String] {
    [path, Sandbox.realPath(path) ?? path].flatMap { path in
      let names = path.split(separator: "/")
      return names.indices.compactMap { Sandbox.realPath("/" + names[..<$0].joined(separator: "/")) }
    }
  }

  private static func changeTime(of directory: String) -> Int {
    var status = stat()
    return stat(directory, &status) == 0 ? status.st_ctim.tv_sec &* 1_000_000_000 &+ status.st_ctim.tv_nsec : 0
  }

  /// Omits links, which need no rule, and sticky directories such as `/tmp`, where other programs' files come and go.
  private static func inodes(in directory: String) -> [String: UInt64] {
    var status = stat()
    guard stat(directory, &status) == 0, status.st_mode & S_ISVTX == 0, let stream = opendir(directory) else {
      return [:]
    }
    defer { closedir(stream) }
    var inodes: [String: UInt64] = [:]
    while let entry = readdir(stream) {
      let start = UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
      let name = String(cString: start.assumingMemoryBound(to: CChar.self))
      guard entry.pointee.d_type != DT_LNK, name != ".", name != ".." else { continue }
      inodes[directory == "/" ? "/\(name)" : "\(directory)/\(name)"] = UInt64(entry.pointee.d_ino)
    }
    return inodes
  }
}

extension Executors {
  /// A private path below `/etc`, where tools replace files that running programs need; `nil` if there is none.
  package var privatePathInEtc: String? {
    var (etc, hosts) = (stat(), stat())
    // A container's /etc/hosts is a mount point, which cannot be replaced.
    if stat("/etc", &etc) == 0, stat("/etc/hosts", &hosts) == 0, etc.st_dev != hosts.st_dev { return nil }
    let paths = names.flatMap { name -> [String] in
      if case .process(let process)? = self[name] { process.confinement?.privatePaths ?? [] } else { [] }
    }
    return Set(paths).sorted().first { GrantedEntries.ancestors(of: $0).contains("/etc") }
  }
}
