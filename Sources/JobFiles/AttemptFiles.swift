/// Input files that come from one place.
package struct InputGroup: Sendable {
  /// The `source` whose one file is the job's standard input.
  package static let stdin = "stdin"

  package let source: String
  package let files: [FileEntry]

  package init(source: String, files: [FileEntry]) { (self.source, self.files) = (source, files) }
}

/// Where one attempt gets its inputs and leaves its artifacts.
package protocol AttemptFiles: UploadTarget {
  func inputs() async throws -> [InputGroup]
  func chunks(_ names: [String], from source: String) async throws -> [[UInt8]]
  func limits() async throws -> FileLimits
  /// Whether a call that threw this error may succeed later.
  func isTransient(_ error: any Error) -> Bool
}
