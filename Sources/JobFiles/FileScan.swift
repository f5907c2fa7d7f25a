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

    package init(_ directory: OpenFile, named name: String, owner: uid_t? = nil) {
      (self.directory, self.name, self.owner) = (directory, name, owner)
    }

    /// Checks the file that was found and not its path, so that changing a link meanwhile gains nothing.
    func locate(_ path: String, label: String) throws(FileError) -> OpenFile {
      let file = try OpenFile(path, in: directory, flags: OpenFile.locating, label: label)
      guard RelativePath.contains(try directory.location(), try file.location()) else {
        throw FileError("\"\(label)\" leaves \(name) through a link")
      }
      if let owner, file.status.st_uid != owner { throw FileError("\"\(label)\" does not belong to the job's user") }
      return file
    }
  }

  typealias Locator = @Sendable () throws(FileError) -> OpenFile

  private let limits: FileLimits
  /// The entries, still without their chunks.
  private(set) var files: [FileEntry] = []
  private var locators: [Locator] = []
  private var identities: [ExactText: [UInt]] = [:]
  private var bytes = 0

  package init(limits: FileLimits) { self.limits = limits }

  /// Adds what a user named. A path below `base` keeps its directories, any other only its last name.
  package mutating func add(input path: String, relativeTo base: String) throws(FileError) {
    if path.isEmpty { throw FileError("the path of an input is empty") }
    let full = path.hasPrefix("/") ? path : "\(base)/\(path)"
    let locate: Locator = { () throws(FileError) in try OpenFile(full, flags: OpenFile.locating, label: path) }
    let file = try locate()
    var target = RelativePath.normalized(path)
    if RelativePath.leaves(path) {
      target = RelativePath.components(path).last { !$0.isEmpty && $0 != "." } ?? path
      try RelativePath.check(target)
    }
    guard file.status.st_mode & S_IFMT == S_IFDIR else { return try add(file.status, as: target, locate) }
    try walk(".", in: Root(file, named: "the input \"\(path)\""), as: target, ancestors: [])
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

  /// Adds a file or directory of a workspace, and returns whether it exists.
  package mutating func add(artifact path: String, in root: Root) throws(FileError) -> Bool {
    var status = stat()
    if fstatat(root.directory.descriptor, path, &status, AT_SYMLINK_NOFOLLOW) != 0, errno == ENOENT || errno == ENOTDIR
    {
      return false
    }
    try walk(path, in: root, as: path, ancestors: [])
    return true
  }

  private mutating func walk(_ path: String, in root: Root, as target: String, ancestors: [[UInt]]) throws(FileError) {
    if !target.isEmpty { try RelativePath.check(target) }
    let locate: Locator = { () throws(FileError) in try root.locate(path, label: target) }
    let status = try locate().status
    guard status.st_mode & S_IFMT == S_IFDIR else { return try add(status, as: target, locate) }
    let identity = [status.st_dev, status.st_ino]
    if ancestors.contains(identity) { throw FileError("\"\(target)\" is a link to a directory that contains it") }
    // Links and repeated paths can lead through far more directories than there are files.
    if identities.updateValue(identity, forKey: ExactText("\(target)/")) == identity { return }
    if (identities.count - files.count) / 4 > max(limits.count, 10_000) {
      throw FileError("the files are in too many directories (jobs.max_files)")
    }
    let names = try names(in: locate())
    if names.isEmpty, !target.isEmpty { try add(status, as: target, locate) }
    for name in names {
      try walk(
        "\(path)/\(name)", in: root, as: target.isEmpty ? name : "\(target)/\(name)", ancestors: ancestors + [identity])
    }
  }

  private func names(in directory: OpenFile) throws(FileError) -> [String] {
    guard let stream = opendir(directory.handle) else { throw .system("list", directory.label) }
    defer { closedir(stream) }
    var names: [String] = []
    while let entry = readdir(stream) {
      let start = UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
      guard let name = String(validatingCString: start.assumingMemoryBound(to: CChar.self)) else {
        throw FileError("a file name in \"\(directory.label)\" is not UTF-8")
      }
      if name != ".", name != ".." { names.append(name) }
      try limits.check(bytes: 0, count: names.count)
    }
    return names
  }

  private mutating func add(_ status: stat, as target: String, _ locate: @escaping Locator) throws(FileError) {
    try RelativePath.check(target)
    let identity = [status.st_dev, status.st_ino]
    if identities.updateValue(identity, forKey: ExactText(target)) == identity { return }
    switch status.st_mode & S_IFMT {
    case S_IFDIR: files.append(FileEntry(path: target, kind: .directory))
    case S_IFREG:
      try limits.check(bytes: status.st_size, count: 1)
      files.append(
        FileEntry(path: target, kind: status.st_mode & S_IXUSR == 0 ? .file : .executable, size: status.st_size))
      bytes += status.st_size
    default: throw FileError("\"\(target)\" is neither a regular file nor a directory")
    }
    locators.append(locate)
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
