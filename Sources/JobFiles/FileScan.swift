import EventLoop
import ExactText
import Glibc

/// Finds the files to upload. Its methods block.
package struct FileScan: Sendable {
  /// A directory that no link may leave.
  package struct Root: Sendable {
    let directory: OpenFile
    let name: String
    /// If set, the user who must own every file. Otherwise a hard link could expose what only the node may read.
    let owner: uid_t?
    /// The locations of the other inputs, to which links may lead too.
    var neighbours: [String] = []

    package init(_ directory: OpenFile, named name: String, owner: uid_t? = nil) {
      (self.directory, self.name, self.owner) = (directory, name, owner)
    }

    /// Checks the file that was found and not its path, so that changing a link meanwhile gains nothing.
    func locate(_ path: String, label: String) throws(FileError) -> OpenFile {
      let file = try OpenFile(path, in: directory, flags: OpenFile.locating, label: label)
      guard try contains(file) else { throw FileError("\"\(label)\" leaves \(name) through a link") }
      if let owner, file.status.st_uid != owner { throw FileError("\"\(label)\" does not belong to the job's user") }
      return file
    }

    func contains(_ file: OpenFile) throws(FileError) -> Bool {
      let (home, location) = (try directory.location(), try file.location())
      return RelativePath.contains(home, location) || neighbours.contains { RelativePath.contains($0, location) }
    }
  }

  typealias Locator = @Sendable () throws(FileError) -> OpenFile

  private let limits: FileLimits
  private let exclusions: Exclusions
  /// The entries. They have no chunks until `nameChunks` reads them.
  var files: [FileEntry] = []
  private var locators: [Locator] = []
  private var identities: [ExactText: [UInt]] = [:]
  private var bytes = 0
  /// The times and links of all that was found, wherever the links lead.
  private var found = FileTree([])
  /// Whether an entry that cannot be sent is left out, instead of ending the scan.
  private var skipsProblems = false
  /// Why artifacts were left out.
  package private(set) var problems: [String] = []

  package init(limits: FileLimits, excluding exclusions: Exclusions = Exclusions()) {
    (self.limits, self.exclusions) = (limits, exclusions)
  }

  /// Adds what a user named. A path below `base` keeps its directories, any other only its last name.
  package mutating func add(inputs paths: [String], relativeTo base: String) throws(FileError) {
    if paths.contains("") { throw FileError("the path of an input is empty") }
    let fullPaths = paths.map { $0.hasPrefix("/") ? $0 : "\(base)/\($0)" }
    let locations = fullPaths.compactMap { try? OpenFile($0, flags: OpenFile.locating).location() }
    for (path, full) in zip(paths, fullPaths) { try add(input: path, at: full, beside: locations) }
  }

  private mutating func add(input path: String, at full: String, beside neighbours: [String]) throws(FileError) {
    let locate: Locator = { () throws(FileError) in try OpenFile(full, flags: OpenFile.locating, label: path) }
    let file = try locate()
    let target = RelativePath.ofInput(path)
    if RelativePath.leaves(path) { try RelativePath.check(target) }
    if file.status.st_mode & S_IFMT == S_IFDIR {
      var root = Root(file, named: "the input \"\(path)\"")
      root.neighbours = neighbours
      try walk(".", in: root, as: target, ancestors: [])
    } else {
      try add(file.status, as: target, locate)
    }
    note(file.status, link: OpenFile.linkText(full), of: target)
  }

  /// Adds one file. `-` is standard input, which is first copied to a temporary file, as any other pipe is.
  package mutating func add(stdin path: String, relativeTo base: String) throws(FileError) {
    let source = path == "-" ? nil : try OpenFile(path, in: .directory(base), flags: O_RDONLY)
    if let source, source.status.st_mode & S_IFMT == S_IFREG, source.status.st_size > 0 {
      return try add(source.status, as: "stdin") { source }
    }
    let copy = try OpenFile.directory(getenv("TMPDIR").map { String(cString: $0) } ?? "/tmp").makeTemporary()
    var buffer = [UInt8](repeating: 0, count: 65_536)
    while case let count = Glibc.read(source?.descriptor ?? STDIN_FILENO, &buffer, 65_536), count != 0 {
      guard count > 0 else { throw .system("read", path) }
      try copy.append(buffer[..<count])
      try limits.check(bytes: copy.status.st_size, count: 1)
    }
    try add(copy.status, as: "stdin") { copy }
  }

  /// Adds files or directories of a workspace, or else those that match their paths as patterns.
  ///
  /// What cannot be sent is named in `problems`. A directory or pattern that exceeds the limits is left out whole, which
  /// leaves room for the other artifacts.
  /// - Parameter searchTime: the CPU time after which the search for patterns fails.
  /// - Returns: the paths for which nothing exists.
  /// - Throws: only once `cancellation` is requested.
  package mutating func add(
    artifacts paths: [String], in root: Root, searchTime: Duration?, until cancellation: SideThreads.Cancellation
  ) throws(CancellationError) -> [String] {
    skipsProblems = true
    let isAbsent = paths.map { root.directory.type(of: $0) == nil && (errno == ENOENT || errno == ENOTDIR) }
    let patterns = paths.indices.filter { isAbsent[$0] && PathPattern.hasWildcards(paths[$0]) }
    let start = Self.threadTime
    let scope = PatternSearch.Scope(root: root, limits: limits) {
      if cancellation.isRequested { return FileError("the search was cancelled") }
      guard let searchTime, Self.threadTime - start > searchTime else { return nil }
      return FileError("the search for the patterns exceeds the job's timeout")
    }
    let search = PatternSearch(patterns.map { paths[$0] }, in: scope)
    problems += search.problems.map(\.description)
    var missing: [String] = []
    for (index, path) in paths.enumerated() {
      let before = self
      do throws(FileError) {
        var matches = isAbsent[index] ? [] : [ExactText(path)]
        if let pattern = patterns.firstIndex(of: index) { matches = try search.matches(of: pattern) }
        if matches.isEmpty { missing.append(path) }
        let added = matches.filter { identities[$0] == nil && identities[ExactText("\($0.rawValue)/")] == nil }
        for match in added.sorted() where !cancellation.isRequested {
          try walk(match.rawValue, in: root, as: match.rawValue, ancestors: [])
        }
      } catch {
        self = before
        problems.append("\(error); left out \"\(path)\"")
      }
      if cancellation.isRequested { throw CancellationError() }
    }
    return missing
  }

  /// Adds a file of a runner's code, or notes one of its directories. Times are left out, so that a fresh checkout
  /// gives the same list.
  mutating func add(code status: stat, as target: String, link: String?, _ locate: @escaping Locator) throws(FileError)
  {
    if let link { found.links[ExactText(target)] = link }
    guard status.st_mode & S_IFMT == S_IFDIR else { return try add(status, as: target, locate) }
    identities[ExactText("\(target)/")] = [status.st_dev, status.st_ino]
  }

  /// What an upload would store. Call `nameChunks` first.
  package var namedTree: FileTree { tree(of: files) }

  /// Unlike the time of day, it does not grow while the machine is busy with other work.
  private static var threadTime: Duration {
    var time = timespec()
    clock_gettime(CLOCK_THREAD_CPUTIME_ID, &time)
    return .seconds(time.tv_sec) + .nanoseconds(time.tv_nsec)
  }

  /// The entries with their times, and with those links that lead to the same file after the transfer.
  func tree(of entries: [FileEntry]) -> FileTree {
    func identity(_ path: String) -> [UInt]? { identities[ExactText(path)] ?? identities[ExactText("\(path)/")] }
    var tree = FileTree(entries)
    tree.times = found.times
    // A link sorts before those inside it.
    for (path, text) in found.links.sorted(by: { $0.key < $1.key }) where !tree.isInsideLink(path.rawValue) {
      guard let target = RelativePath.target(ofLink: path.rawValue, text) else { continue }
      if identity(target) == identity(path.rawValue) { tree.links[path] = text }
    }
    return tree
  }

  private mutating func note(_ status: stat, link: String?, of target: String) {
    if target.isEmpty { return }
    let time = Int128(status.st_mtim.tv_sec) * 1_000_000_000 + Int128(status.st_mtim.tv_nsec)
    found.times[ExactText(target)] = Int64(clamping: time)
    if let link { found.links[ExactText(target)] = link }
  }

  /// Returns whether the entry is in the list afterwards.
  @discardableResult
  private mutating func walk(_ path: String, in root: Root, as target: String, ancestors: [[UInt]]) throws(FileError)
    -> Bool
  {
    let locate: Locator = { () throws(FileError) in try root.locate(path, label: target) }
    let status: stat
    do throws(FileError) {
      if !target.isEmpty { try RelativePath.check(target) }
      status = try inspect(locate(), ancestors: ancestors)
    } catch {
      try leaveOut(target, because: error)
      return false
    }
    note(status, link: OpenFile.linkText(path, in: root.directory), of: target)
    var hasChildren = false
    if status.st_mode & S_IFMT == S_IFDIR {
      let identity = [status.st_dev, status.st_ino]
      // Links and repeated paths can lead through far more directories than there are files.
      if identities.updateValue(identity, forKey: ExactText("\(target)/")) == identity { return true }
      if (identities.count - files.count) / 4 > max(limits.count, 10_000) {
        throw FileError("the files are in too many directories (jobs.max_files)")
      }
      let isExcluded = { [exclusions] (name: String) -> Bool in
        // Users may think of the path in the workspace, or of the one that they gave.
        [target, "\(root.directory.label)/\(path)"].contains {
          exclusions.contains("\($0)/\(name)", isDirectory: OpenFile.isDirectory("\(path)/\(name)", in: root.directory))
        }
      }
      for name in try names(in: locate(), except: isExcluded) {
        let child = target.isEmpty ? name : "\(target)/\(name)"
        if try walk("\(path)/\(name)", in: root, as: child, ancestors: ancestors + [identity]) { hasChildren = true }
      }
    }
    if !hasChildren, !target.isEmpty { try add(status, as: target, locate) }
    return true
  }

  /// Throws if this entry cannot be sent, whatever the others are.
  private func inspect(_ file: OpenFile, ancestors: [[UInt]]) throws(FileError) -> stat {
    defer { withExtendedLifetime(file) {} }
    let status = file.status
    if ancestors.contains([status.st_dev, status.st_ino]) {
      throw FileError("\"\(file.label)\" is a link to a directory that contains it")
    }
    if try entry(status, as: file.label).size > 0 || status.st_mode & S_IFMT == S_IFDIR {
      _ = try OpenFile(file.handle, flags: O_RDONLY, label: file.label)
    }
    return status
  }

  private mutating func leaveOut(_ target: String, because error: FileError) throws(FileError) {
    guard skipsProblems else { throw error }
    problems.append("\(error); left out \"\(target)\"")
    try limits.check(bytes: 0, count: problems.count)
  }

  private mutating func names(in directory: OpenFile, except isExcluded: (String) -> Bool) throws(FileError) -> [String]
  {
    guard let stream = opendir(directory.handle) else { throw .system("list", directory.label) }
    defer { closedir(stream) }
    var names: [String] = []
    while let entry = readdir(stream) {
      let start = (UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!).assumingMemoryBound(
        to: CChar.self)
      if !exclusions.isEmpty, isExcluded(String(cString: start)) { continue }
      guard let name = String(validatingCString: start) else {
        let error = FileError("a file name in \"\(directory.label)\" is not UTF-8")
        try leaveOut("\(directory.label)/\(String(cString: start))", because: error)
        continue
      }
      if name != ".", name != ".." { names.append(name) }
      try limits.check(bytes: 0, count: names.count)
    }
    return names
  }

  private func entry(_ status: stat, as target: String) throws(FileError) -> FileEntry {
    switch status.st_mode & S_IFMT {
    case S_IFDIR: return FileEntry(path: target, kind: .directory)
    case S_IFREG:
      try limits.check(bytes: status.st_size, count: 1)
      return FileEntry(path: target, kind: status.st_mode & S_IXUSR == 0 ? .file : .executable, size: status.st_size)
    default: throw FileError("\"\(target)\" is neither a regular file nor a directory")
    }
  }

  private mutating func add(_ status: stat, as target: String, _ locate: @escaping Locator) throws(FileError) {
    try RelativePath.check(target)
    let identity = [status.st_dev, status.st_ino]
    if identities.updateValue(identity, forKey: ExactText(target)) == identity { return }
    let file = try entry(status, as: target)
    files.append(file)
    locators.append(locate)
    bytes += file.size
    try limits.check(bytes: bytes, count: files.count)
  }

  /// Reads a chunk, and verifies it if it has a name.
  func read(_ place: ChunkPlace) throws(FileError) -> [UInt8] {
    let found = try locators[place.file]()
    var data: [UInt8] = []
    if found.status.st_mode & S_IFMT == S_IFREG {
      data = try OpenFile(found.handle, flags: O_RDONLY, label: found.label).read(place.size, at: place.offset)
    }
    withExtendedLifetime(found) {}
    guard data.count == place.size, place.name.isEmpty || Chunk.name(of: data) == place.name else {
      throw FileError("\"\(found.label)\" changed while it was read")
    }
    return data
  }
}
