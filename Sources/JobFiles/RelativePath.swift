import ExactText

/// Paths inside a workspace or a download directory. They are split and compared by bytes.
package enum RelativePath {
  private static let maximumBytes = 1024
  private static let slash = UInt8(ascii: "/")

  package static func components(_ path: String) -> [String] {
    path.utf8.split(separator: slash, omittingEmptySubsequences: false).map { String(decoding: $0, as: UTF8.self) }
  }

  package static func leaves(_ path: String) -> Bool { path.utf8.first == slash || components(path).contains("..") }

  /// Removes `./` and surplus slashes from a path that stays inside.
  package static func normalized(_ path: String) -> String {
    leaves(path) ? path : components(path).filter { !$0.isEmpty && $0 != "." }.joined(separator: "/")
  }

  package static func check(_ path: String) throws(FileError) {
    func refusal(_ reason: String) -> FileError { FileError("the path \"\(path.shortened(toBytes: 200))\" \(reason)") }
    if path.utf8.count > maximumBytes { throw refusal("is longer than \(maximumBytes) bytes") }
    if leaves(path) { throw refusal("leaves the workspace; use a relative path without \"..\"") }
    guard path.allBytesSatisfy({ $0 >= 0x20 && $0 != 0x7F }) else { throw refusal("has a control character") }
    for name in components(path) {
      if name.isEmpty || name == "." { throw refusal("must name a file or directory inside the workspace") }
      if name.utf8.count > 255 { throw refusal("has a name of more than 255 bytes") }
    }
  }

  /// Whether `path` is `parent` or is inside it.
  package static func contains(_ parent: String, _ path: String) -> Bool {
    path.utf8.starts(with: parent.utf8) && path.utf8.dropFirst(parent.utf8.count).first ?? slash == slash
  }
}
