import ExactText

/// Paths inside a workspace or a download directory. They are split and compared by bytes.
package enum RelativePath {
  package static let maximumBytes = 1024
  private static let slash = UInt8(ascii: "/")

  package static func components(_ path: String) -> [String] {
    path.utf8.split(separator: slash, omittingEmptySubsequences: false).map { String(decoding: $0, as: UTF8.self) }
  }

  package static func leaves(_ path: String) -> Bool { path.utf8.first == slash || Survey(path).hasParent }

  /// Removes `./` and surplus slashes from a path that stays inside.
  package static func normalized(_ path: String) -> String {
    let survey = Survey(path)
    guard survey.hasSurplus, !survey.hasParent, path.utf8.first != slash else { return path }
    return components(path).filter { !$0.isEmpty && $0 != "." }.joined(separator: "/")
  }

  /// What one pass over a path finds. Every path of a request and of a stored list of files takes it.
  private struct Survey {
    /// Whether a name is `..`.
    var hasParent = false
    /// Whether a name is empty or `.`.
    var hasSurplus = false
    var hasLongName = false
    var hasControl = false

    init(_ path: String) {
      var path = path
      path.withUTF8 { bytes in
        let (count, dot, slash) = (bytes.count, UInt8(ascii: "."), RelativePath.slash)
        var (start, index) = (0, 0)
        while index <= count {
          let byte = index < count ? bytes[index] : slash
          if byte < 0x20 || byte == 0x7F { hasControl = true }
          if byte == slash {
            let length = index - start
            if length == 0 || length == 1 && bytes[start] == dot { hasSurplus = true }
            if length == 2, bytes[start] == dot, bytes[start + 1] == dot { hasParent = true }
            if length > 255 { hasLongName = true }
            start = index + 1
          }
          index += 1
        }
      }
    }
  }

  /// Where a local path appears in the workspace.
  package static func ofInput(_ path: String) -> String {
    leaves(path) ? components(path).last { !$0.isEmpty && $0 != "." } ?? path : normalized(path)
  }

  package static func check(_ path: String) throws(FileError) {
    func refusal(_ reason: String) -> FileError { FileError("the path \"\(path.shortened(toBytes: 200))\" \(reason)") }
    if path.utf8.count > maximumBytes { throw refusal("is longer than \(maximumBytes) bytes") }
    let survey = Survey(path)
    if path.utf8.first == slash || survey.hasParent {
      throw refusal("leaves the workspace; use a relative path without \"..\"")
    }
    if survey.hasControl { throw refusal("has a control character") }
    if survey.hasSurplus { throw refusal("must name a file or directory inside the workspace") }
    if survey.hasLongName { throw refusal("has a name of more than 255 bytes") }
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
  package static func target(ofLink path: String, _ text: String) -> String? {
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
