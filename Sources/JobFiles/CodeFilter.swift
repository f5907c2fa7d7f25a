import ExactText
import Glibc

/// Decides which entries of a directory belong to a runner's code. Its methods block.
package struct CodeFilter {
  /// Returns what Git ignores in a directory, relative to that directory; `nil` if Git is not installed.
  package typealias IgnoredPaths = (_ directory: String) throws(FileError) -> [String]?

  /// What holds for an entry and everything inside it.
  struct Scope {
    var isIgnored = false
    var isIncluded = false
  }

  /// An absolute path without links.
  let root: String
  private let inclusions: [PathPattern]
  private let exclusions: Exclusions
  private let definitionFiles: Set<ExactText>
  private let secretFiles: Set<ExactText>
  private let ignoredPaths: IgnoredPaths
  private var ignored: Set<ExactText> = []
  private var repositories: Set<ExactText> = []
  private var hasGit = true
  /// The keys and data directories that were left out, although Git does not ignore them.
  private(set) var withheld: Set<ExactText> = []

  /// A longer file is taken for a bundle of certificates.
  private static let largestKeyBytes = 65_536

  /// - Parameters:
  ///   - include: patterns, relative to `directory`, of what to send although it is ignored or looks like a key.
  ///   - definitionFiles: they are left out, so that a change to a definition causes no new installation.
  package init(
    _ directory: String, include: [String], exclude: [String], definitionFiles: [String], secretFiles: [String],
    ignoredPaths: @escaping IgnoredPaths
  ) throws(FileError) {
    root = try OpenFile.directory(directory).location()
    for pattern in include where PathPattern.names(pattern).isEmpty || PathPattern.names(pattern).contains("..") {
      throw FileError("the include pattern \"\(pattern)\" must name something inside the directory")
    }
    func locations(of paths: [String]) -> Set<ExactText> {
      Set(paths.compactMap { try? ExactText(OpenFile($0, flags: OpenFile.locating).location()) })
    }
    inclusions = include.map { PathPattern($0) }
    exclusions = try Exclusions(exclude)
    (self.definitionFiles, self.secretFiles) = (locations(of: definitionFiles), locations(of: secretFiles))
    self.ignoredPaths = ignoredPaths
    guard !Self.isDataDirectory(root) else { throw FileError("\"\(root)\" is a node's data directory") }
    try loadIgnoredPaths(below: "")
  }

  func absolute(_ path: String) -> String { path.isEmpty ? root : "\(root)/\(path)" }

  /// Returns `nil` if the entry is left out.
  /// - Parameter status: that of the entry itself, and not of a link's target.
  mutating func admit(_ path: String, _ status: stat, in parent: Scope) throws(FileError) -> Scope? {
    let (names, isDirectory) = (RelativePath.components(path), status.st_mode & S_IFMT == S_IFDIR)
    let (name, location) = (names[names.count - 1], absolute(path))
    if name.isExactly(".gitignore"), !hasGit { throw Self.missingGit }
    if name.isExactly(".git") || exclusions.contains(path, isDirectory: isDirectory) { return nil }
    let isNamed = inclusions.contains { $0.matches(names, includingHidden: true) }
    let scope = Scope(
      isIgnored: parent.isIgnored || ignored.contains(ExactText(path)), isIncluded: parent.isIncluded || isNamed)
    if scope.isIgnored, !scope.isIncluded, !isDirectory || !inclusions.contains(where: { $0.reaches(into: names) }) {
      return nil
    }
    if !isNamed, definitionFiles.contains(ExactText(location)) { return nil }
    if isDirectory && Self.isDataDirectory(location) || !isNamed && isKey(name, at: location, status) {
      withheld.insert(ExactText(path))
      return nil
    }
    if isDirectory, access("\(location)/.git", F_OK) == 0 { try loadIgnoredPaths(below: path) }
    return scope
  }

  /// A submodule has rules of its own.
  private mutating func loadIgnoredPaths(below path: String) throws(FileError) {
    guard repositories.insert(ExactText(path)).inserted else { return }
    guard let found = try ignoredPaths(absolute(path)) else {
      hasGit = false
      if RelativePath.lineage(absolute(path)).contains(where: { access("\($0)/.git", F_OK) == 0 }) {
        throw Self.missingGit
      }
      return
    }
    ignored.formUnion(found.map { ExactText(RelativePath.normalized(path.isEmpty ? $0 : "\(path)/\($0)")) })
  }

  private static var missingGit: FileError {
    FileError("git is not installed, so the files that it ignores cannot be left out; install it")
  }

  private static func isDataDirectory(_ path: String) -> Bool {
    ["admin.secret", "cluster.keys"].contains { access("\(path)/\($0)", F_OK) == 0 }
      || ["records", "work"].allSatisfy { access("\(path)/\($0)", F_OK) == 0 }
        && !OpenFile.isDirectory("\(path)/records")
  }

  private func isKey(_ name: String, at location: String, _ status: stat) -> Bool {
    func ends(with suffix: String) -> Bool { name.utf8.reversed().starts(with: suffix.utf8.reversed()) }
    if name.utf8.starts(with: ".env".utf8) || ends(with: ".key") || name.isExactly("recovery.json") { return true }
    if secretFiles.contains(ExactText(location)) { return true }
    guard status.st_mode & S_IFMT == S_IFREG, status.st_size <= Self.largestKeyBytes,
      let file = try? OpenFile(location, flags: O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
    else { return false }
    // Source code may mention the marker, but does not begin with it.
    let begin = Array("-----BEGIN ".utf8)
    guard ends(with: ".pem") || (try? file.read(begin.count, at: 0)) == begin else { return false }
    return (try? file.read(status.st_size, at: 0))?.contains("PRIVATE KEY".utf8) == true
  }
}
