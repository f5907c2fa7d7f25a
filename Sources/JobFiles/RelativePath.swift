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

  /// Where a local path appears in the workspace.
  package static func ofInput(_ path: String) -> String {
    leaves(path) ? components(path).last { !$0.isEmpty && $0 != "." } ?? path : normalized(path)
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

  /// The path itself, then each directory above it.
  static func lineage(_ path: String) -> some Sequence<ExactText> {
    sequence(first: ExactText(path)) { path in
      let bytes = path.rawValue.utf8
      return bytes.lastIndex(of: slash).map { ExactText(String(decoding: bytes[..<$0], as: UTF8.self)) }
    }
  }

  /// The path that a link with this text leads to; `nil` if it might leave the tree, or leads back to the link.
  ///
  /// A `..` is accepted only at the start, because after the name of another link it could lead anywhere.
  static func target(ofLink path: String, _ text: String) -> String? {
    guard !text.isEmpty, text.utf8.first != slash, text.utf8.count <= maximumBytes else { return nil }
    let (parents, steps) = (components(path).dropLast(), components(text).filter { !$0.isEmpty && $0 != "." })
    let levels = steps.prefix { $0 == ".." }.count
    let target = (Array(parents.dropLast(levels)) + steps.dropFirst(levels)).joined(separator: "/")
    guard levels <= parents.count, (try? check(target)) != nil, !contains(target, path), !contains(path, target) else {
      return nil
    }
    return target
  }

  /// Whether `path` is `parent` or is inside it.
  package static func contains(_ parent: String, _ path: String) -> Bool {
    path.utf8.starts(with: parent.utf8) && path.utf8.dropFirst(parent.utf8.count).first ?? slash == slash
  }
}
