import ExactText
import Glibc

/// Decides which entries of a directory belong to a runner's code. Its methods block.
package struct CodeFilter {
  /// Asks Git about a directory; `nil` if Git is not installed.
  package typealias Lister = (_ directory: String) throws(FileError) -> GitListing?

  /// What holds for an entry and everything inside it.
  struct Scope {
    fileprivate enum Rule { case trackedOnly, unlessIgnored, doubtsIgnored }

    fileprivate var rule = Rule.unlessIgnored
    /// The topmost path that Git ignores, and the topmost that it does not track.
    fileprivate var ignored, untracked: String?
    /// The positions of the patterns that include it.
    fileprivate var inclusions: Set<Int> = []
  }

  /// An absolute path without links.
  let root: String
  private(set) var rootScope = Scope()
  private let inclusions: [(text: String, pattern: PathPattern)]
  private let exclusions: Exclusions
  private let ownFiles, secretFiles: Set<ExactText>
  private let lister: Lister
  private var (ignored, tracked, submodules): (Set<ExactText>, Set<ExactText>, Set<ExactText>) = ([], [], [])
  private var rules: [ExactText: Scope.Rule] = [:]
  private var usedInclusions: Set<Int> = []
  private var hasGit = true
  private var found = CodeDoubts()
  /// The keys and data directories that were left out, although Git does not ignore them.
  private(set) var withheld: Set<ExactText> = []
  /// The tracked directories that a pattern has excluded further down than it is written.
  private(set) var droppedDeep: Set<ExactText> = []

  /// A longer file is taken for a bundle of certificates.
  private static let largestKeyBytes = 65_536
  private static let keyNames = [
    "recovery.json", "credentials.json", ".npmrc", ".pypirc", ".netrc", ".git-credentials", ".aws",
  ]

  /// - Parameters:
  ///   - include: patterns, relative to `directory`, of what to send although it is ignored, untracked or like a key.
  ///   - ownFiles: the definitions and the caller's credentials, which are left out without a word.
  package init(
    _ directory: String, include: [String], exclude: [String], ownFiles: [String], secretFiles: [String],
    lister: @escaping Lister
  ) throws(FileError) {
    root = try OpenFile.directory(directory).location()
    for pattern in include where !PathPattern.isInside(pattern) {
      throw FileError("the include pattern \"\(pattern)\" must name something inside the directory")
    }
    func locations(of paths: [String]) -> Set<ExactText> {
      Set(paths.compactMap { try? ExactText(OpenFile($0, flags: OpenFile.locating).location()) })
    }
    inclusions = include.map { ($0, PathPattern($0)) }
    exclusions = try Exclusions(exclude)
    (self.ownFiles, self.secretFiles) = (locations(of: ownFiles), locations(of: secretFiles))
    self.lister = lister
    guard !Self.isDataDirectory(root) else { throw FileError("\"\(root)\" is a node's data directory") }
    rootScope.rule = try rule(below: "")
  }

  /// Read it after the whole directory was walked.
  var doubts: CodeDoubts {
    var doubts = found
    for index in inclusions.indices where !usedInclusions.contains(index) {
      doubts.add(.unmatchedInclusion, inclusions[index].text)
    }
    return doubts
  }

  func absolute(_ path: String) -> String { path.isEmpty ? root : "\(root)/\(path)" }

  /// Returns `nil` if the entry is left out.
  /// - Parameter status: that of the entry itself, and not of a link's target.
  mutating func admit(_ path: String, _ status: stat, in parent: Scope) throws(FileError) -> Scope? {
    let (names, isDirectory) = (RelativePath.components(path), status.st_mode & S_IFMT == S_IFDIR)
    let (name, location, key) = (names[names.count - 1], absolute(path), ExactText(path))
    if name.isExactly(".gitignore"), !hasGit { throw Self.missingGit }
    if name.isExactly(".git") || status.st_mode & S_IFMT == S_IFSOCK { return nil }
    if exclusions.contains(path, isDirectory: isDirectory) {
      if isDirectory, tracked.contains(key), !exclusions.spells(path) { droppedDeep.insert(key) }
      return nil
    }
    let naming = inclusions.indices.filter { inclusions[$0].pattern.matches(names, includingHidden: true) }
    var scope = parent
    scope.inclusions.formUnion(naming)
    // A refusal must not name a directory of which a part is included.
    func topmost(_ known: String?) -> String {
      known.flatMap { top in inclusions.contains { $0.pattern.reaches(into: RelativePath.components(top)) } ? nil : top
      } ?? path
    }
    if scope.ignored != nil || ignored.contains(key) { scope.ignored = topmost(scope.ignored) }
    if scope.untracked != nil || scope.rule == .trackedOnly && !tracked.contains(key) {
      scope.untracked = topmost(scope.untracked)
    }
    if naming.isEmpty, ownFiles.contains(ExactText(location)) { return nil }
    let isPrivate = isDirectory && Self.isDataDirectory(location)
    if scope.ignored != nil, scope.inclusions.isEmpty {
      let mayHoldInclusion = isDirectory && inclusions.contains { $0.pattern.reaches(into: names) }
      // Without a repository, only the files themselves show whether the patterns have settled a directory.
      guard mayHoldInclusion || scope.rule == .doubtsIgnored, !isPrivate else { return nil }
      if !isDirectory { return doubt(.ignoredOutsideRepository, scope.ignored ?? path) }
    } else if isPrivate || naming.isEmpty && secretFiles.contains(ExactText(location)) {
      return tracked.contains(key) ? doubt(.trackedKey, path) : withhold(key)
    } else if let top = scope.untracked, scope.inclusions.isEmpty {
      if !isDirectory { return doubt(.untracked, top) }
    } else if naming.isEmpty, isKey(name, at: location, status) {
      return tracked.contains(key) ? doubt(.trackedKey, path) : withhold(key)
    }
    return isDirectory ? try enter(path, scope) : take(path, status, scope)
  }

  private mutating func take(_ path: String, _ status: stat, _ scope: Scope) -> Scope? {
    usedInclusions.formUnion(scope.inclusions)
    let marker = Array("version https://git-lfs.github.com/spec/v1".utf8)
    let isPointer =
      scope.inclusions.isEmpty && status.st_mode & S_IFMT == S_IFREG && (marker.count..<1024).contains(status.st_size)
      && (try? Self.open(absolute(path)).read(marker.count, at: 0)) == marker
    return isPointer ? doubt(.pointer, path) : scope
  }

  /// A submodule has rules of its own.
  private mutating func enter(_ path: String, _ outer: Scope) throws(FileError) -> Scope? {
    var scope = outer
    if access("\(absolute(path))/.git", F_OK) == 0 {
      scope.rule = try rule(below: path)
    } else if submodules.contains(ExactText(path)) {
      scope.rule = .unlessIgnored
      guard try OpenFile.names(in: absolute(path)).isEmpty else { return scope }
      usedInclusions.formUnion(scope.inclusions)
      return scope.inclusions.isEmpty ? doubt(.emptySubmodule, path) : nil
    }
    return scope
  }

  private mutating func doubt(_ kind: CodeDoubts.Kind, _ path: String) -> Scope? {
    found.add(kind, path)
    return nil
  }

  private mutating func withhold(_ path: ExactText) -> Scope? {
    withheld.insert(path)
    return nil
  }

  private mutating func rule(below path: String) throws(FileError) -> Scope.Rule {
    if let known = rules[ExactText(path)] { return known }
    guard let listing = try lister(absolute(path)) else {
      hasGit = false
      if RelativePath.lineage(absolute(path)).contains(where: { access("\($0)/.git", F_OK) == 0 }) {
        throw Self.missingGit
      }
      return .unlessIgnored
    }
    func full(_ name: String) -> ExactText {
      ExactText(RelativePath.normalized(path.isEmpty ? name : "\(path)/\(name)"))
    }
    ignored.formUnion(listing.ignored.map(full))
    submodules.formUnion(listing.submodules.map(full))
    var rule = Scope.Rule.unlessIgnored
    switch listing.standing {
    case .committed(let files):
      rule = .trackedOnly
      for file in files {
        for step in RelativePath.lineage(full(file).rawValue) { guard tracked.insert(step).inserted else { break } }
      }
    case .outside: rule = .doubtsIgnored
    case .uncommitted: break
    }
    rules[ExactText(path)] = rule
    return rule
  }

  private static var missingGit: FileError {
    FileError("git is not installed, so the files that it ignores cannot be left out; install it")
  }

  private static func open(_ location: String) throws(FileError) -> OpenFile {
    try OpenFile(location, flags: O_RDONLY | O_NOFOLLOW | O_NONBLOCK)
  }

  private static func isDataDirectory(_ path: String) -> Bool {
    ["admin.secret", "cluster.keys"].contains { access("\(path)/\($0)", F_OK) == 0 }
      || ["records", "work"].allSatisfy { access("\(path)/\($0)", F_OK) == 0 }
        && !OpenFile.isDirectory("\(path)/records")
  }

  private func isKey(_ name: String, at location: String, _ status: stat) -> Bool {
    func ends(with suffix: String) -> Bool { name.utf8.reversed().starts(with: suffix.utf8.reversed()) }
    if name.isExactly(".env.example") { return false }
    if name.utf8.starts(with: ".env".utf8) || ends(with: ".env") || ends(with: ".key") { return true }
    if Self.keyNames.containsExactly(name) { return true }
    guard status.st_mode & S_IFMT == S_IFREG, status.st_size <= Self.largestKeyBytes,
      let file = try? Self.open(location)
    else { return false }
    // Source code may mention the marker, but does not begin with it.
    let begin = Array("-----BEGIN ".utf8)
    guard ends(with: ".pem") || (try? file.read(begin.count, at: 0)) == begin else { return false }
    return (try? file.read(status.st_size, at: 0))?.contains("PRIVATE KEY".utf8) == true
  }
}
