import ExactText

/// Checks that the artifacts of several jobs fit into one directory.
package struct SharedDirectory {
  private enum Content: Equatable {
    case directory
    case file(FileEntry)
    case link(ExactText)
  }

  private var contents: [ExactText: (content: Content, job: String)] = [:]

  package init() {}

  /// Throws if an earlier job has something else at one of the paths.
  package mutating func add(_ tree: FileTree, of job: String) throws(FileError) {
    for file in tree.files {
      for (height, path) in RelativePath.lineage(file.path).enumerated() {
        let plain: Content = height > 0 || file.kind == .directory ? .directory : .file(file)
        let content = tree.links[path].map { Content.link(ExactText($0)) } ?? plain
        if let earlier = contents.updateValue((content, job), forKey: path), earlier.content != content {
          throw FileError("jobs \(earlier.job) and \(job) have different artifacts named \"\(path.rawValue)\"")
        }
      }
    }
  }
}
