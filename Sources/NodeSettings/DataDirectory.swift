import Glibc

/// Locates and prepares a node's state directory. The command line looks there for the local node's key.
package enum DataDirectory {
  /// Returns the data directory to use when no flag names one.
  ///
  /// It is `HERO_DATA_DIR`; else for root `/var/lib/hero-supervisor` (hier(7)), and for others
  /// `$XDG_STATE_HOME/hero-supervisor` or `~/.local/state/hero-supervisor` (XDG Base Directory Specification). Without
  /// a home directory, it is `/tmp/hero-supervisor-UID`.
  package static func standard(environment: [String: String], isRoot: Bool = geteuid() == 0) -> String {
    onVolume(named(by: environment, isRoot: isRoot))
  }

  private static func named(by environment: [String: String], isRoot: Bool) -> String {
    if let chosen = environment["HERO_DATA_DIR"], !chosen.isEmpty { return absolute(chosen) }
    if isRoot { return "/var/lib/hero-supervisor" }
    if let state = environment["XDG_STATE_HOME"], state.hasPrefix("/") { return "\(state)/hero-supervisor" }
    if let home = environment["HOME"], home.hasPrefix("/") { return "\(home)/.local/state/hero-supervisor" }
    return "/tmp/hero-supervisor-\(getuid())"
  }

  /// Returns the path of the socket on which the node serves the local command line (unix(7)).
  package static func socket(in directory: String) -> String { "\(directory)/api.sock" }

  /// Returns the path of the configuration file that applies when no other is named.
  package static func configuration(in directory: String) -> String { "\(directory)/\(configurationFile)" }
  package static let configurationFile = "node.json"

  /// Resolves `path` against the working directory.
  package static func absolute(_ path: String) -> String { absolutePath(path, relativeTo: workingDirectory) }

  /// The process's current directory, or `/` if getcwd(3) fails.
  package static var workingDirectory: String {
    guard let path = getcwd(nil, 0) else { return "/" }
    defer { free(path) }
    return String(cString: path)
  }

  /// Creates the directory if it is missing, and checks and tightens it. Anyone with write access could replace the
  /// store or the key, or plant symbolic links.
  /// - Throws: if the owner is neither the node's user nor root, or if group or others keep write access; the reason
  ///   includes the remedy.
  package static func prepare(_ path: String) throws(FileBytes.Failure) {
    try create(path)
    try tighten(path)
    var status = stat()
    guard stat(path, &status) == 0 else { throw FileBytes.Failure(path: path, code: errno) }
    guard status.st_uid == geteuid() || status.st_uid == 0 else {
      throw FileBytes.Failure(
        path: path,
        reason:
          "belongs to uid \(status.st_uid), not to the node's user (uid \(geteuid())) or root; "
          + "run the node as that user, or change the owner with `chown`",
        code: EPERM)
    }
    guard status.st_mode & sharedWriting == 0 else {
      throw FileBytes.Failure(
        path: path,
        reason: "is writable by group or others (mode \(String(status.st_mode & 0o7777, radix: 8))); "
          + "move the node's files to \(path)/\(volumeSubdirectory), or make the directory private to the node's user",
        code: EPERM)
    }
  }

  /// Creates the directory and any missing parents with mode 0700.
  private static func create(_ path: String) throws(FileBytes.Failure) {
    var status = stat()
    if stat(path, &status) == 0 {
      guard status.st_mode & S_IFMT == S_IFDIR else {
        throw FileBytes.Failure(path: path, reason: "is not a directory", code: ENOTDIR)
      }
      return
    }
    if let slash = path.lastIndex(of: "/"), slash != path.startIndex { try create(String(path[..<slash])) }
    guard mkdir(path, 0o700) == 0 || errno == EEXIST else { throw FileBytes.Failure(path: path, code: errno) }
  }
}

/// Returns this process's environment variables.
package func processEnvironment() -> [String: String] {
  var result: [String: String] = [:]
  var entry = environ
  while let pointer = entry.pointee {
    if let equals = strchr(pointer, Int32(UInt8(ascii: "="))) {
      // Unsafe: the name is a part of a C string, up to the first `=` (environ(7)).
      let name = UnsafeRawBufferPointer(start: pointer, count: equals - pointer)
      result[String(decoding: name, as: UTF8.self)] = String(cString: equals + 1)
    }
    entry += 1
  }
  return result
}

/// Returns this machine's name, or `nil` if it has none (gethostname(2)).
package func hostName() -> String? {
  var buffer = [CChar](repeating: 0, count: 256)
  guard gethostname(&buffer, buffer.count - 1) == 0, buffer[0] != 0 else { return nil }
  return String(decoding: buffer.prefix { $0 != 0 }.map(UInt8.init(bitPattern:)), as: UTF8.self)
}
