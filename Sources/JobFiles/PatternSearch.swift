import ExactText
import Glibc

/// Finds the paths that match a pattern. An existing name wins over its meaning as a pattern. It blocks.
package struct PatternSearch {
  /// Links can lead through the same directories any number of times.
  private static let maximumEntries = 1_000_000

  private let parts: [NamePattern]
  /// `nil` searches from the current directory, wherever links lead.
  private let root: FileScan.Root?
  private let exclusions: Exclusions
  private var pending: [(directory: String, part: Int)] = []
  private var entryCount = 0
  private var found: Set<ExactText> = []
  /// Why directories could not be searched.
  private(set) var problems: [FileError] = []

  /// The matches that are not inside another, sorted.
  var outermost: [String] {
    found.sorted().map(\.rawValue).filter { found.isDisjoint(with: RelativePath.lineage($0).dropFirst()) }
  }

  /// Returns the local files that match, sorted; or the directories, if the pattern ends with `/`.
  package static func localPaths(matching pattern: String, excluding exclusions: Exclusions) throws(FileError)
    -> [String]
  {
    let search = try PatternSearch(pattern, in: nil, excluding: exclusions)
    if let problem = search.problems.first { throw problem }
    return search.found.sorted().map(\.rawValue).filter { OpenFile.isDirectory($0) == pattern.hasSuffix("/") }
  }

  init(_ pattern: String, in root: FileScan.Root?, excluding exclusions: Exclusions = Exclusions()) throws(FileError) {
    (parts, self.root, self.exclusions) = (PathPattern(pattern).parts, root, exclusions)
    if parts.isEmpty { return }
    pending = [(pattern.hasPrefix("/") ? "/" : "", 0)]
    var visited = [Set<ExactText>](repeating: [], count: parts.count)
    while let (directory, part) = pending.popLast() {
      guard visited[part].insert(ExactText(directory)).inserted else { continue }
      do throws(FileError) { try search(directory, for: part) } catch {
        if problems.last != error { problems.append(error) }
      }
      guard entryCount <= Self.maximumEntries else {
        throw FileError("the pattern searches more than \(Self.maximumEntries) files")
      }
    }
  }

  /// - Parameter prefix: a directory's path with a final slash, or nothing.
  private mutating func search(_ prefix: String, for index: Int) throws(FileError) {
    let (path, part) = (prefix.isEmpty ? "." : prefix, parts[index])
    let directory = try OpenFile(path, in: root?.directory, flags: OpenFile.locating)
    defer { withExtendedLifetime(directory) {} }
    if let root, try !root.contains(directory) { return }
    let isAfterWildcard = parts[...index].contains { PathPattern.hasWildcards($0.text) }
    for (name, isDirectory) in try entries(matching: part, in: directory) {
      let child = prefix + name
      if isAfterWildcard, exclusions.contains(child, isDirectory: isDirectory) { continue }
      if index == parts.count - 1 {
        found.insert(ExactText(child))
      } else if isDirectory {
        pending.append((child + "/", part.isRecursive ? index : index + 1))
      }
    }
    if part.isRecursive { pending.append((prefix, index + 1)) }
  }

  /// To `**`, a link is no directory.
  private mutating func entries(matching part: NamePattern, in directory: OpenFile) throws(FileError)
    -> [(name: String, isDirectory: Bool)]
  {
    var status = stat()
    entryCount += 1
    if !part.isRecursive {
      if fstatat(directory.descriptor, part.text, &status, AT_SYMLINK_NOFOLLOW) == 0 {
        return [(part.text, OpenFile.isDirectory(part.text, in: directory))]
      }
      if errno == ENOENT, !PathPattern.hasWildcards(part.text) { return [] }
    }
    guard let stream = opendir(directory.handle) else { throw .system("list", directory.label) }
    defer { closedir(stream) }
    var entries: [(name: String, isDirectory: Bool)] = []
    while entryCount <= Self.maximumEntries, let entry = readdir(stream) {
      entryCount += 1
      let start = (UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!).assumingMemoryBound(
        to: CChar.self)
      let name = String(cString: start)
      guard name != ".", name != "..", part.matches(name) else { continue }
      let exists = fstatat(directory.descriptor, start, &status, part.isRecursive ? AT_SYMLINK_NOFOLLOW : 0) == 0
      let isDirectory = exists && status.st_mode & S_IFMT == S_IFDIR
      if String(validatingCString: start) != nil {
        entries.append((name, isDirectory))
      } else if isDirectory || !part.isRecursive {
        problems.append(FileError("the name \"\(name)\" in \"\(directory.label)\" is not UTF-8"))
      }
    }
    return entries
  }
}
