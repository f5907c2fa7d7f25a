import JSON

/// Input files that come from one place.
package struct InputGroup: Sendable {
  /// The `source` whose one file is the job's standard input.
  package static let stdin = "stdin"
  /// How many sources are resolved or fetched at a time, so that their lookups share requests to the store.
  package static let concurrentSources = 32

  package let source: String
  package let tree: FileTree
  /// Whether opening the paths must fail. They are listed as directories, which is what older workers create.
  package let isUnreadable: Bool
  /// What the job's standard error should say about these files.
  package let warning: String?

  package init(source: String, tree: FileTree, isUnreadable: Bool = false, warning: String? = nil) {
    (self.source, self.tree, self.isUnreadable, self.warning) = (source, tree, isUnreadable, warning)
  }

  package init(json: JSON) throws(FileError) {
    self.init(
      source: json["source"]?.stringValue ?? "", tree: try FileTree(json: json),
      isUnreadable: json["unreadable"] == .bool(true), warning: json["warning"]?.stringValue)
  }

  /// An element of the result of `work.inputs`.
  package var json: JSON {
    var object = tree.fields
    object["source"] = .string(source)
    if isUnreadable { object["unreadable"] = .bool(true) }
    if let warning { object["warning"] = .string(warning) }
    return .object(object)
  }
}

/// Where one attempt gets its inputs and leaves its artifacts.
package protocol AttemptFiles: UploadTarget {
  func inputs() async throws -> [InputGroup]
  func chunks(_ names: [String], from source: String) async throws -> [[UInt8]]
  func limits() async throws -> FileLimits
  /// Whether a call that threw this error may succeed later.
  func isTransient(_ error: any Error) -> Bool
}
