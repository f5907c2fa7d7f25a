import ExactText
import Glibc

/// Finds the files of a runner's code. It blocks.
///
/// A link to something that is sent comes with a copy of its target. Any other link travels as its text alone.
package struct CodeScan {
  package struct Outcome {
    package var files: FileScan
    /// The text of each link whose target is not among the files, by its path.
    package let links: [ExactText: String]
    /// The keys that were left out.
    package let withheld: [String]
    /// The tracked directories that `exclude` has dropped further down than its patterns are written.
    package let droppedDeep: [String]
    /// The code must not be sent while there are any.
    package let refusals: [String]
  }

  private struct Entry {
    /// Where it is in the code, and where its contents are. They differ behind a link.
    let path, source: String
    let status: stat
    let link: String?

    var isDirectory: Bool { status.st_mode & S_IFMT == S_IFDIR }
  }

  private var filter: CodeFilter
  private var limits: FileLimits
  private var entries: [Entry] = []
  private var links: [ExactText: String] = [:]
  private var refusedLinks: [String] = []
  private var visits = 0

  /// - Parameter installed: the patterns of `code.install.files`.
  package static func run(_ filter: CodeFilter, installed: [String], limits: FileLimits) throws(FileError) -> Outcome {
    var walk = CodeScan(filter: filter, limits: limits)
    _ = try walk.list("", as: "", in: filter.rootScope, ancestors: [])
    var doubts = walk.filter.doubts
    doubts.links = walk.refusedLinks
    if doubts.refusals.isEmpty { try walk.checkSize() } else { walk.limits = FileLimits.widest }
    var files = FileScan(limits: walk.limits)
    for entry in walk.entries {
      let (location, label) = (filter.absolute(entry.source), entry.path)
      try files.add(code: entry.status, as: label, link: entry.link) { () throws(FileError) in
        try OpenFile(location, flags: OpenFile.locating | O_NOFOLLOW, label: label)
      }
    }
    for pattern in installed where FileTree(files.files).selecting([pattern]).files.isEmpty {
      doubts.add(.unmatchedInstall, pattern)
    }
    return Outcome(
      files: files, links: walk.links, withheld: walk.filter.withheld.sorted().map(\.rawValue),
      droppedDeep: walk.filter.droppedDeep.sorted().map(\.rawValue), refusals: doubts.refusals)
  }

  /// Returns whether the directory has a file. An empty one is left out, as in Git.
  private mutating func list(_ source: String, as path: String, in scope: CodeFilter.Scope, ancestors: [String])
    throws(FileError) -> Bool
  {
    let count = entries.count
    for name in try OpenFile.names(in: filter.absolute(source)) {
      visits += 1
      // Enough to name the largest parts of a tree that is far too large.
      if visits > 20 * max(limits.count, 10_000) {
        try checkSize()
        if let first = filter.doubts.refusals.first { throw FileError(first) }
        throw FileError("the code has too many directories; leave some out with code.exclude")
      }
      let (child, target) = (Self.join(source, name), Self.join(path, name))
      let status = try status(of: child)
      guard let inner = try filter.admit(child, status, in: scope) else { continue }
      try RelativePath.check(target)
      if status.st_mode & S_IFMT == S_IFLNK {
        try add(link: child, as: target, ancestors: ancestors + [source])
        continue
      }
      var hasFiles = true
      if status.st_mode & S_IFMT == S_IFDIR {
        hasFiles = try list(child, as: target, in: inner, ancestors: ancestors + [source])
      }
      if hasFiles { entries.append(Entry(path: target, source: child, status: status, link: nil)) }
    }
    return entries.count > count
  }

  private mutating func add(link: String, as path: String, ancestors: [String]) throws(FileError) {
    let text = OpenFile.linkText(filter.absolute(link)) ?? ""
    let staysInside = RelativePath.target(ofLink: link, text) != nil
    let (entry, scope): (Entry, CodeFilter.Scope)
    do throws(FileError) {
      (entry, scope) = try follow(link, as: path)
      if entry.isDirectory, ancestors.contains(where: { RelativePath.contains(entry.source, $0) }) {
        throw Self.refusal(ofLink: link, "leads to a directory that contains it")
      }
    } catch {
      // Behind another link, it was seen at its own place already.
      guard link.isExactly(path) else { return }
      if staysInside { links[ExactText(link)] = text } else { refusedLinks.append("\(error)") }
      return
    }
    var hasFiles = true
    if entry.isDirectory { hasFiles = try list(entry.source, as: path, in: scope, ancestors: ancestors) }
    if hasFiles {
      entries.append(entry)
    } else if staysInside, link.isExactly(path) {
      links[ExactText(link)] = text
    }
  }

  private mutating func follow(_ link: String, as path: String) throws(FileError) -> (Entry, CodeFilter.Scope) {
    let location = filter.absolute(link)
    guard let target = try? OpenFile(location, flags: OpenFile.locating).location() else {
      throw Self.refusal(ofLink: link, "leads out of the code")
    }
    guard RelativePath.contains(filter.root, target) else { throw Self.refusal(ofLink: link, "leads out of the code") }
    let source = String(decoding: target.utf8.dropFirst(filter.root.utf8.count + 1), as: UTF8.self)
    if source.isEmpty { throw Self.refusal(ofLink: link, "leads to a directory that contains it") }
    var scope = filter.rootScope
    for step in RelativePath.lineage(source).reversed() {
      guard let inner = try filter.admit(step.rawValue, status(of: step.rawValue), in: scope) else {
        throw Self.refusal(ofLink: link, "leads to \"\(source)\", which is left out")
      }
      scope = inner
    }
    return (Entry(path: path, source: source, status: try status(of: source), link: OpenFile.linkText(location)), scope)
  }

  private static func refusal(ofLink path: String, _ reason: String) -> FileError {
    FileError("the link \"\(path)\" \(reason); remove it, or leave it out with .gitignore or code.exclude")
  }

  private func checkSize() throws(FileError) {
    var parts: [ExactText: (bytes: Int, count: Int)] = [:]
    var (bytes, count) = (0, 0)
    for entry in entries where !entry.isDirectory {
      let name = ExactText(RelativePath.components(entry.path)[0])
      let part = parts[name] ?? (0, 0)
      parts[name] = (part.bytes + entry.status.st_size, part.count + 1)
      (bytes, count) = (bytes + entry.status.st_size, count + 1)
    }
    do throws(FileError) { try limits.check(bytes: bytes, count: count) } catch {
      let byCount = count > limits.count
      let largest = parts.map { (name: $0.key, size: byCount ? $0.value.count : $0.value.bytes) }
        .sorted { ($1.size, $0.name) < ($0.size, $1.name) }.prefix(5)
        .map { "\($0.name) (\($0.size) \(byCount ? "file" : "byte")\($0.size == 1 ? "" : "s"))" }
      throw FileError(
        "\(error); the largest parts are \(largest.joined(separator: ", ")); leave some out with code.exclude")
    }
  }

  private func status(of path: String) throws(FileError) -> stat {
    var status = stat()
    guard lstat(filter.absolute(path), &status) == 0 else { throw .system("read", path) }
    return status
  }

  private static func join(_ directory: String, _ name: String) -> String {
    directory.isEmpty ? name : "\(directory)/\(name)"
  }
}

extension FileLimits {
  /// For a scan that nothing is uploaded from.
  package static var widest: FileLimits {
    var limits = FileLimits()
    (limits.bytes, limits.count) = (1 << 40, 1_000_000)
    return limits
  }
}
