import Glibc

/// An open file or directory, closed with its last reference. Its methods block.
package final class OpenFile: Sendable {
  /// `O_PATH`, which Glibc does not export: it locates a file without the side effects of opening it.
  static let locating: Int32 = 0o10000000
  /// `O_TMPFILE`, likewise: it creates a file that has no name until it is linked.
  static let unnamed: Int32 = 0o20000000 | O_DIRECTORY

  package let descriptor: Int32
  /// The path for messages.
  let label: String

  package init(_ path: String, in directory: OpenFile? = nil, flags: Int32, mode: mode_t = 0, label: String? = nil)
    throws(FileError)
  {
    let opened = openat(directory?.descriptor ?? AT_FDCWD, path, flags | O_CLOEXEC, mode)
    guard opened >= 0 else { throw .system(flags & O_CREAT == 0 ? "open" : "create", label ?? path) }
    descriptor = opened
    self.label = label ?? path
  }

  package init(adopting descriptor: Int32, label: String) { (self.descriptor, self.label) = (descriptor, label) }

  deinit { close(descriptor) }

  package static func directory(_ path: String) throws(FileError) -> OpenFile {
    try OpenFile(path, flags: locating | O_DIRECTORY)
  }

  /// Whether the path leads to a directory, also through a link.
  package static func isDirectory(_ path: String, in directory: OpenFile? = nil) -> Bool {
    var status = stat()
    return fstatat(directory?.descriptor ?? AT_FDCWD, path, &status, 0) == 0 && status.st_mode & S_IFMT == S_IFDIR
  }

  /// The `S_IFMT` bits of an entry of this directory, without following it; `nil` if it does not exist.
  func type(of name: String) -> mode_t? {
    var status = stat()
    return fstatat(descriptor, name, &status, AT_SYMLINK_NOFOLLOW) == 0 ? status.st_mode & S_IFMT : nil
  }

  /// Lists a directory, without `.` and `..`.
  package static func names(in directory: String) throws(FileError) -> [String] {
    guard let stream = opendir(directory) else { throw .system("list", directory) }
    defer { closedir(stream) }
    var names: [String] = []
    while let entry = readdir(stream) {
      let start = UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
      guard let name = String(validatingCString: start.assumingMemoryBound(to: CChar.self)) else {
        throw FileError("a file name in \"\(directory)\" is not UTF-8")
      }
      if name != ".", name != ".." { names.append(name) }
    }
    return names
  }

  /// Opens a directory, creating it and its parents if necessary.
  package static func makingDirectory(_ path: String) throws(FileError) -> OpenFile {
    let names = RelativePath.components(path)
    for count in 1...names.count where !names[count - 1].isEmpty {
      let parent = names[..<count].joined(separator: "/")
      guard mkdir(parent, 0o777) == 0 || errno == EEXIST else { throw .system("create", parent) }
    }
    return try directory(path)
  }

  /// Creates a file without a name on this directory's file system.
  package func makeTemporary() throws(FileError) -> OpenFile {
    let name = Self.temporaryName()
    let file = try OpenFile(name, in: self, flags: O_RDWR | O_CREAT | O_EXCL, mode: 0o600, label: "\(label)/\(name)")
    unlinkat(descriptor, name, 0)
    return file
  }

  static func temporaryName() -> String { ".hero-\(String(UInt64.random(in: 0...(.max)), radix: 16)).part" }

  var status: stat {
    var status = stat()
    fstat(descriptor, &status)
    return status
  }

  /// A path that leads to this very file, whatever has happened to its name.
  var handle: String { "/proc/self/fd/\(descriptor)" }

  /// Where the file is now, with all links resolved.
  package func location() throws(FileError) -> String {
    guard let bytes = Self.linkBytes(handle, in: nil) else { throw .system("resolve", label) }
    return String(decoding: bytes, as: UTF8.self)
  }

  /// The text of the symbolic link at `path`, if there is one and it is UTF-8.
  static func linkText(_ path: String, in directory: OpenFile? = nil) -> String? {
    linkBytes(path, in: directory).flatMap { String(validating: $0, as: UTF8.self) }
  }

  private static func linkBytes(_ path: String, in directory: OpenFile?) -> [UInt8]? {
    let bytes = [UInt8](unsafeUninitializedCapacity: Int(PATH_MAX)) { buffer, count in
      let start = UnsafeMutableRawPointer(buffer.baseAddress!)
      count = max(0, readlinkat(directory?.descriptor ?? AT_FDCWD, path, start, Int(PATH_MAX)))
    }
    return bytes.isEmpty ? nil : bytes
  }

  /// Does nothing on a file system that lets no user set times, as some network shares do.
  func setModificationTime(nanoseconds: Int64) throws(FileError) {
    var (seconds, rest) = Int(nanoseconds).quotientAndRemainder(dividingBy: 1_000_000_000)
    if rest < 0 { (seconds, rest) = (seconds - 1, rest + 1_000_000_000) }
    // `UTIME_OMIT`, which Glibc does not export, keeps the access time.
    let times = [timespec(tv_sec: 0, tv_nsec: (1 << 30) - 2), timespec(tv_sec: seconds, tv_nsec: rest)]
    guard futimens(descriptor, times) == 0 || errno == EPERM || errno == EOPNOTSUPP else {
      throw .system("set the time of", label)
    }
  }

  /// Returns fewer than `count` bytes only at the end of the file.
  package func read(_ count: Int, at offset: Int) throws(FileError) -> [UInt8] {
    var (bytes, filled) = ([UInt8](repeating: 0, count: count), 0)
    while filled < count {
      let got = bytes.withUnsafeMutableBytes {
        pread(descriptor, $0.baseAddress! + filled, count - filled, offset + filled)
      }
      guard got >= 0 else { throw .system("read", label) }
      if got == 0 { return Array(bytes[..<filled]) }
      filled += got
    }
    return bytes
  }

  package func append(_ bytes: ArraySlice<UInt8>) throws(FileError) {
    var rest = bytes
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { write(descriptor, $0.baseAddress, $0.count) }
      guard count > 0 else { throw .system("write", label) }
      rest = rest.dropFirst(count)
    }
  }
}

extension FileError {
  /// Describes `errno`.
  package static func system(_ verb: String, _ path: String) -> FileError {
    let code = errno
    var error = FileError("cannot \(verb) \"\(path)\": \(String(cString: strerror(code)))")
    error.code = code
    return error
  }
}
