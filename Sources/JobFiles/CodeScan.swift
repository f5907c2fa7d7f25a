import ExactText
import Glibc

/// Finds the files of a runner's code. It blocks.
///
/// A link is sent with a copy of its target, so it may lead only to something that is sent anyway.
package struct CodeScan {
  private struct Entry {
    /// Where it is in the code, and where its contents are. They differ behind a link.
    let path, source: String
    let status: stat
    let link: String?

    var isDirectory: Bool { status.st_mode & S_IFMT == S_IFDIR }
  }

  private var filter: CodeFilter
  private let limits: FileLimits
  private var entries: [Entry] = []
  private var visits = 0

  /// Returns the files, and the paths of the keys that were left out.
  package static func run(_ filter: CodeFilter, limits: FileLimits) throws(FileError)
    -> (files: FileScan, withheld: [String])
  {
    var walk = CodeScan(filter: filter, limits: limits)
    _ = try walk.list("", as: "", in: CodeFilter.Scope(), ancestors: [])
    try walk.checkSize()
    var files = FileScan(limits: limits)
    for entry in walk.entries {
      let (location, label) = (filter.absolute(entry.source), entry.path)
      try files.add(code: entry.status, as: label, link: entry.link) { () throws(FileError) in
        try OpenFile(location, flags: OpenFile.locating | O_NOFOLLOW, label: label)
      }
    }
    return (files, walk.filter.withheld.sorted().map(\.rawValue))
  }

  /// Returns whether the directory has a file. An empty one is left out, as in Git.
  private mutating func list(_ source: String, as path: String, in scope: CodeFilter.Scope, ancestors: [String])
    throws(FileError) -> Bool
  {
    let count = entries.count
    for name in try names(in: source) {
      visits += 1
      // Enough to name the largest parts of a tree that is far too large.
      if visits > 20 * max(limits.count, 10_000) {
        try checkSize()
        throw FileError("the code has too many directories; leave some out with code.exclude")
      }
      let (child, target) = (Self.join(source, name), Self.join(path, name))
      let status = try status(of: child)
      guard let inner = try filter.admit(child, status, in: scope) else { continue }
      try RelativePath.check(target)
      let isLink = status.st_mode & S_IFMT == S_IFLNK
      let (entry, entryScope) =
        isLink ? try follow(child, as: target) : (Entry(path: target, source: child, status: status, link: nil), inner)
      guard entry.isDirectory else {
        entries.append(entry)
        continue
      }
      if isLink, (ancestors + [source]).contains(where: { RelativePath.contains(entry.source, $0) }) {
        throw Self.refusal(ofLink: child, "leads to a directory that contains it")
      }
      if try list(entry.source, as: target, in: entryScope, ancestors: ancestors + [source]) { entries.append(entry) }
    }
    return entries.count > count
  }

  private mutating func follow(_ link: String, as path: String) throws(FileError) -> (Entry, CodeFilter.Scope) {
    let location = filter.absolute(link)
    guard let target = try? OpenFile(location, flags: OpenFile.locating).location() else {
      throw Self.refusal(ofLink: link, "leads nowhere")
    }
    guard RelativePath.contains(filter.root, target) else { throw Self.refusal(ofLink: link, "leads out of the code") }
    let source = String(decoding: target.utf8.dropFirst(filter.root.utf8.count + 1), as: UTF8.self)
    if source.isEmpty { throw Self.refusal(ofLink: link, "leads to a directory that contains it") }
    var scope = CodeFilter.Scope()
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

  private func names(in directory: String) throws(FileError) -> [String] {
    guard let stream = opendir(filter.absolute(directory)) else { throw .system("list", filter.absolute(directory)) }
    defer { closedir(stream) }
    var names: [String] = []
    while let entry = readdir(stream) {
      let start = UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!
      guard let name = String(validatingCString: start.assumingMemoryBound(to: CChar.self)) else {
        throw FileError("a file name in \"\(filter.absolute(directory))\" is not UTF-8")
      }
      if name != ".", name != ".." { names.append(name) }
    }
    return names
  }

  private static func join(_ directory: String, _ name: String) -> String {
    directory.isEmpty ? name : "\(directory)/\(name)"
  }
}
