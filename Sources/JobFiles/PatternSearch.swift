import ExactText
import Glibc

/// Finds the paths that match patterns, in one walk for all of them. An existing name wins over its meaning as a
/// pattern. It blocks.
package struct PatternSearch {
  /// For each pattern. Links can lead through the same directories any number of times.
  private static let maximumEntries = 1_000_000

  /// Where the artifacts of a job are searched.
  struct Scope {
    let root: FileScan.Root
    let limits: FileLimits
    /// Returns why the search must end now. It is called often.
    let interruption: () -> FileError?
  }

  private struct Visit {
    /// A directory's path with a final slash, or nothing.
    let prefix: String
    let position: Set<Int>
    /// The patterns that match this directory or one above it.
    let covered: Set<Int>
  }

  private struct Entry {
    let name: String
    let isUTF8: Bool
  }

  private let tree: PatternTree
  /// `nil` searches from the current directory, wherever links lead.
  private let scope: Scope?
  private let exclusions: Exclusions
  private var pending: [Visit] = []
  // The following three identify a pattern by its last node.
  private var entryCounts: [Int]
  private var failures: [Int: FileError] = [:]
  /// Indices into `paths`, since all patterns may match the same files.
  private var found: [Int: [Int32]] = [:]
  private var paths: [ExactText] = []
  private var interruption: FileError?
  /// Why directories could not be searched.
  private(set) var problems: [FileError] = []

  /// Returns the local files that match, sorted; or the directories, if the pattern ends with `/`.
  package static func localPaths(matching pattern: String, excluding exclusions: Exclusions) throws(FileError)
    -> [String]
  {
    let search = PatternSearch([pattern], from: pattern.hasPrefix("/") ? "/" : "", in: nil, excluding: exclusions)
    let matches = try search.matches(of: 0)
    if let problem = search.problems.first { throw problem }
    return matches.sorted().map(\.rawValue).filter { OpenFile.isDirectory($0) == pattern.hasSuffix("/") }
  }

  init(
    _ patterns: [String], from prefix: String = "", in scope: Scope?, excluding exclusions: Exclusions = Exclusions()
  ) {
    let tree = PatternTree(patterns)
    (self.tree, self.scope, self.exclusions) = (tree, scope, exclusions)
    entryCounts = [Int](repeating: 0, count: tree.nodes.count)
    pending = [Visit(prefix: prefix, position: tree.position(after: [0]), covered: [])]
    while let visit = pending.popLast(), !checkInterruption() {
      do throws(FileError) { try search(visit) } catch { problems.append(error) }
    }
  }

  /// Returns the matches of the pattern at an index. In a scope, those inside another match are left out.
  func matches(of pattern: Int) throws(FileError) -> [ExactText] {
    let end = tree.ends[pattern]
    if let failure = failures[end] ?? interruption { throw failure }
    return found[end, default: []].map { paths[Int($0)] }
  }

  private mutating func checkInterruption() -> Bool {
    if interruption == nil { interruption = scope?.interruption() }
    return interruption != nil
  }

  private mutating func search(_ visit: Visit) throws(FileError) {
    var (position, wanted): ([Int], Set<Int>) = ([], [])
    for node in visit.position {
      let ends = tree.nodes[node].ends.filter { $0 != node && failures[$0] == nil && !visit.covered.contains($0) }
      if !ends.isEmpty { position.append(node) }
      wanted.formUnion(ends)
    }
    if position.isEmpty { return }
    let path = visit.prefix.isEmpty ? "." : visit.prefix
    let directory = try OpenFile(path, in: scope?.root.directory, flags: OpenFile.locating)
    defer { withExtendedLifetime(directory) {} }
    if let root = scope?.root, try !root.contains(directory) { return }

    let entries = candidates(at: position, in: directory)
    for end in wanted {
      entryCounts[end] += entries.count + 1
      guard entryCounts[end] > Self.maximumEntries else { continue }
      fail(end, FileError("the pattern searches more than \(Self.maximumEntries) files"))
    }
    let literalNames = Set(entries.filter { PathPattern.hasWildcards($0.name) }.map { ExactText($0.name) })
    for entry in entries {
      let name = NamePattern.Name(entry.name)
      var matched: [Int] = []
      for node in position {
        if checkInterruption() { return }
        matched += tree.children(of: node, matching: name).filter { child in
          let text = tree.nodes[child].part.text
          return text.isExactly(entry.name) || entry.name != ".." && !literalNames.contains(ExactText(text))
        }
      }
      let recursive = name.isHidden ? [] : position.filter { tree.nodes[$0].part.isRecursive }
      follow(entry, matched: matched, recursive: recursive, in: directory, visit)
    }
  }

  /// Records an entry for the patterns that end with it, and plans the visit for those that go on.
  private mutating func follow(_ entry: Entry, matched: [Int], recursive: [Int], in directory: OpenFile, _ visit: Visit)
  {
    if matched.isEmpty, recursive.isEmpty { return }
    guard entry.isUTF8 else {
      problems.append(FileError("the name \"\(entry.name)\" in \"\(directory.label)\" is not UTF-8"))
      return
    }
    let (path, type) = (visit.prefix + entry.name, directory.type(of: entry.name))
    let isDirectory = type == S_IFDIR || type == S_IFLNK && OpenFile.isDirectory(entry.name, in: directory)
    // To `**`, a link is no directory.
    var nodes = matched + (type == S_IFDIR ? recursive : [])
    if exclusions.contains(path, isDirectory: isDirectory) { nodes.removeAll { tree.nodes[$0].isAfterWildcard } }
    let ends = nodes.filter { tree.isEnd($0) && failures[$0] == nil && !visit.covered.contains($0) }
    if !ends.isEmpty { paths.append(ExactText(path)) }
    for end in ends {
      found[end, default: []].append(Int32(paths.count - 1))
      // Each match becomes a file or a problem, and the limit applies to both.
      do throws(FileError) { try scope?.limits.check(bytes: 0, count: found[end, default: []].count / 2) } catch {
        fail(end, error)
      }
    }
    guard isDirectory, !nodes.isEmpty else { return }
    let covered = scope == nil || ends.isEmpty ? visit.covered : visit.covered.union(ends)
    pending.append(Visit(prefix: path + "/", position: tree.position(after: nodes), covered: covered))
  }

  private mutating func fail(_ end: Int, _ error: FileError) { (failures[end], found[end]) = (error, nil) }

  /// Lists a directory, unless it is enough to look up the names that the patterns spell out.
  private mutating func candidates(at position: [Int], in directory: OpenFile) -> [Entry] {
    let nodes = position.map { tree.nodes[$0] }
    func spelledOut() -> [Entry] {
      Set(nodes.flatMap { $0.children.keys }).filter { directory.type(of: $0.rawValue) != nil }
        .map { Entry(name: $0.rawValue, isUTF8: true) }
    }
    // Without the right to search the directory, every name would seem to be missing.
    let canSearch = directory.type(of: ".") != nil
    let needsList =
      !canSearch
      || nodes.contains { node in
        node.part.isRecursive
          || node.wildcards.values.joined().contains { directory.type(of: tree.nodes[$0].part.text) == nil }
      }
    guard needsList else { return spelledOut() }
    guard let stream = opendir(directory.handle) else {
      problems.append(.system("list", directory.label))
      return spelledOut()
    }
    defer { closedir(stream) }
    var entries: [Entry] = []
    while entries.count <= Self.maximumEntries, let entry = readdir(stream) {
      let start = (UnsafeRawPointer(entry) + MemoryLayout<dirent>.offset(of: \.d_name)!).assumingMemoryBound(
        to: CChar.self)
      if let name = String(validatingCString: start) {
        if name != "." { entries.append(Entry(name: name, isUTF8: true)) }
        continue
      }
      // Such a name matters only if a pattern would have matched or entered it.
      let name = NamePattern.Name(String(cString: start))
      var status = stat()
      let isDirectory =
        fstatat(directory.descriptor, start, &status, AT_SYMLINK_NOFOLLOW) == 0 && status.st_mode & S_IFMT == S_IFDIR
      if isDirectory || position.contains(where: { !tree.children(of: $0, matching: name).isEmpty }) {
        entries.append(Entry(name: name.text, isUTF8: false))
      }
    }
    return entries
  }
}
