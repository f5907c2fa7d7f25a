import CDirectories
import Glibc
import JobFiles

/// Operations on all files of a tree. They work on descriptors, so that no link can redirect them, and they block.
enum TreeWalk {
  typealias Name = UnsafePointer<CChar>

  private static let maximumDepth = 200

  static func entries(of directory: OpenFile, depth: Int, _ visit: (Name, stat) throws(FileError) -> Void)
    throws(FileError)
  {
    defer { withExtendedLifetime(directory) {} }
    guard depth < maximumDepth else { throw FileError("it is more than \(maximumDepth) directories deep") }
    let entries = EntryBuffer()
    var status = stat()
    while entries.read(directory.descriptor) {
      while let entry = entries.next() {
        if fstatat(directory.descriptor, entry.name, &status, AT_SYMLINK_NOFOLLOW) == 0 {
          try visit(entry.name, status)
        }
      }
    }
  }

  static func open(_ name: Name, in parent: OpenFile) throws(FileError) -> OpenFile {
    let child = openat(parent.descriptor, name, O_RDONLY | O_NOFOLLOW | O_NONBLOCK | O_CLOEXEC)
    guard child >= 0 else { throw .system("open", String(cString: name)) }
    return OpenFile(adopting: child, label: "a file of the code")
  }

  /// Python's bytecode is valid only while its source keeps its time.
  static func keepsTime(_ name: Name) -> Bool { strrchr(name, Int32(UInt8(ascii: "."))).map { strcmp($0, ".py") } == 0 }

  /// Makes the builder's own files the node's, and read-only.
  static func seal(_ file: OpenFile, builder: uid_t, depth: Int = 0) throws(FileError) {
    var status = stat()
    guard fstat(file.descriptor, &status) == 0, status.st_uid == builder else { return }
    let mode: mode_t = status.isDirectory || status.st_mode & S_IXUSR != 0 ? 0o555 : 0o444
    guard builder == geteuid() || fchown(file.descriptor, geteuid(), getegid()) == 0, fchmod(file.descriptor, mode) == 0
    else { throw .system("protect", "the code") }
    guard status.isDirectory else { return withExtendedLifetime(file) {} }
    try entries(of: file, depth: depth) { (name, status) throws(FileError) in
      guard status.isDirectory || status.isRegular else { return }
      let child: OpenFile
      do throws(FileError) { child = try open(name, in: file) } catch {
        if error.code == EACCES { return }
        throw error
      }
      try seal(child, builder: builder, depth: depth + 1)
    }
  }

  /// Whether all files that were sealed can still be read.
  static func isReadable(_ directory: OpenFile, depth: Int = 0) throws(FileError) -> Bool {
    var isIntact = true
    try entries(of: directory, depth: depth) { (name, status) throws(FileError) in
      guard isIntact, status.st_uid == geteuid(), status.isDirectory || status.isRegular else { return }
      isIntact = status.isOpenToOwner
      if isIntact, status.isDirectory { isIntact = try isReadable(open(name, in: directory), depth: depth + 1) }
    }
    return isIntact
  }

  /// Gives the node's files the present time.
  static func touch(_ directory: OpenFile, depth: Int = 0) throws(FileError) {
    try entries(of: directory, depth: depth) { (name, status) throws(FileError) in
      guard status.st_uid == geteuid() else { return }
      if !keepsTime(name) { utimensat(directory.descriptor, name, nil, AT_SYMLINK_NOFOLLOW) }
      if status.isDirectory { try touch(open(name, in: directory), depth: depth + 1) }
    }
  }
}

extension stat {
  var isDirectory: Bool { st_mode & S_IFMT == S_IFDIR }
  var isRegular: Bool { st_mode & S_IFMT == S_IFREG }
  var isOpenToOwner: Bool { st_mode & S_IRUSR != 0 && (!isDirectory || st_mode & S_IXUSR != 0) }
}
