import EventLoop
import ExactText
import JSON

/// Files with their modification times and symbolic links.
///
/// `files` is complete by itself: it has a copy of what each link leads to, for readers that know no metadata.
package struct FileTree: Sendable {
  package var files: [FileEntry]
  /// Nanoseconds since 1970, by the path of a file or directory.
  package var times: [ExactText: Int64] = [:]
  /// The text of each link, by its path.
  package var links: [ExactText: String] = [:]

  package init(_ files: [FileEntry]) { self.files = files }

  /// Parses and validates the metadata of these files.
  package init(_ files: [FileEntry], metadata: JSON?) throws(FileError) {
    self.files = files
    guard let metadata, !metadata.isNull else { return }
    guard let object = metadata.objectValue, object.keys.allSatisfy({ ["mtimes", "links"].containsExactly($0) }),
      let givenTimes = (object["mtimes"] ?? .object([:])).objectValue,
      let givenLinks = (object["links"] ?? .object([:])).objectValue
    else { throw FileError("expected an object with the objects mtimes and links") }
    let paths = PathIndex(files)
    for path in givenTimes.keys + givenLinks.keys where !paths.contains(path) {
      throw FileError("\"\(path.shortened(toBytes: 200))\" has metadata, but is not among the files")
    }
    for (path, value) in givenTimes.members {
      guard let time = value.intValue else { throw FileError("the time of \"\(path)\" must be whole nanoseconds") }
      times[ExactText(path)] = time
    }
    for (path, value) in givenLinks.members {
      guard let text = value.stringValue, let target = RelativePath.target(ofLink: path, text),
        paths.contains(target)
      else { throw FileError("the link \"\(path)\" must be a relative path to another of the files") }
      links[ExactText(path)] = text
    }
    for path in givenLinks.keys where isInsideLink(path) { throw FileError("the link \"\(path)\" is inside a link") }
  }

  /// Parses an object with `files` and, optionally, `metadata`.
  package init(json: JSON) throws(FileError) {
    try self.init(try [FileEntry](json: json["files"]), metadata: json["metadata"])
  }

  package var hasMetadata: Bool { !times.isEmpty || !links.isEmpty }

  package var metadata: JSON? {
    func object(_ values: [ExactText: JSON]) -> JSON {
      .object(JSONObject(members: values.sorted { $0.key < $1.key }.map { ($0.key.rawValue, $0.value) }))
    }
    guard hasMetadata else { return .none }
    return .object(["mtimes": object(times.mapValues { .int($0) }), "links": object(links.mapValues { .string($0) })])
  }

  /// What `init(json:)` reads.
  package var fields: JSONObject {
    var object: JSONObject = ["files": files.json]
    object["metadata"] = metadata
    return object
  }

  /// The same tree inside a directory.
  package func moved(into directory: String) -> FileTree {
    var tree = FileTree(files)
    for index in files.indices { tree.files[index].path = "\(directory)/\(files[index].path)" }
    for (path, time) in times { tree.times[ExactText("\(directory)/\(path)")] = time }
    for (path, text) in links { tree.links[ExactText("\(directory)/\(path)")] = text }
    return tree
  }

  /// The files that match one of these patterns, or are inside a match. Links become copies.
  package func selecting(_ texts: [String]) -> FileTree {
    let patterns = texts.map { PathPattern($0) }
    return FileTree(
      files.filter { file in
        let names = RelativePath.components(file.path)
        return (1...names.count).contains { depth in
          patterns.contains { $0.matches(Array(names[..<depth]), includingHidden: true) }
        }
      })
  }

  /// Throws unless each file, link and link target matches one of these paths or patterns, or is inside a match.
  ///
  /// Many patterns over many files take long, so it runs on another thread and can be cancelled.
  package func check(declared paths: [String]) async throws {
    try await SideThreads.files.runCancellable { cancellation in
      let declared = Set(paths.map { ExactText($0) })
      let patterns = PatternTree(paths.filter(PathPattern.hasWildcards))
      let targets = links.compactMap { RelativePath.target(ofLink: $0.key.rawValue, $0.value) }
      for path in files.map(\.path) + links.keys.map(\.rawValue) + targets
      where declared.isDisjoint(with: RelativePath.lineage(path)) {
        if patterns.covers(RelativePath.components(path), unless: { cancellation.isRequested }) { continue }
        if cancellation.isRequested { throw CancellationError() }
        throw FileError("\"\(path)\" is not among the job's declared artifacts")
      }
    }
  }

  /// Adds the top-level names of what only a pattern declares, for clients that compare paths literally.
  package func completing(declared paths: [String]) -> [String] {
    guard paths.contains(where: PathPattern.hasWildcards) else { return paths }
    let declared = Set(paths.map { ExactText($0) })
    let matched = files.filter { declared.isDisjoint(with: RelativePath.lineage($0.path)) }
    return paths + Set(matched.map { ExactText(RelativePath.components($0.path)[0]) }).sorted().map(\.rawValue)
  }

  /// The entries that no link stands for.
  var originals: [FileEntry] { files.filter { links[ExactText($0.path)] == nil && !isInsideLink($0.path) } }

  func isInsideLink(_ path: String) -> Bool {
    !links.isEmpty && RelativePath.lineage(path).dropFirst().contains { links[$0] != nil }
  }
}

/// The paths of files and of their directories. A set of those would grow with the square of a path's depth.
private struct PathIndex {
  private let sorted: [ExactText]

  init(_ files: [FileEntry]) { sorted = files.map { ExactText($0.path + "/") }.sorted() }

  func contains(_ path: String) -> Bool {
    let prefix = ExactText(path + "/")
    var (low, high) = (0, sorted.count)
    while low < high {
      let middle = (low + high) / 2
      if sorted[middle] < prefix { low = middle + 1 } else { high = middle }
    }
    return low < sorted.count && sorted[low].rawValue.utf8.starts(with: prefix.rawValue.utf8)
  }
}
