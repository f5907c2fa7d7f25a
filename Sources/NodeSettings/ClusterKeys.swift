import ExactText
import JobModel

/// The keys of `cluster.keys`, in order and without duplicates. A node encrypts with the first key and accepts traffic
/// that was encrypted with any of them.
///
/// They protect the traffic between members. A running node can reload them, so keys rotate without downtime.
package struct ClusterKeys: Hashable, Sendable {
  /// An error or warning about one of the references.
  package struct Problem: Hashable, Sendable {
    /// The index of the reference in `cluster.keys`.
    package var index: Int
    /// The message for the operator; it never contains a key.
    package var reason: String
    /// Whether the file or variable is missing, which is expected when checking another machine's configuration.
    var isMissing = false
  }

  /// The error thrown when the keys cannot be loaded.
  package struct Failure: Error, Hashable, Sendable, CustomStringConvertible {
    /// All problems found, in the order of the references.
    package var problems: [Problem]
    package var description: String {
      problems.map { "cluster.keys[\($0.index)]: \($0.reason)" }.joined(separator: "; ")
    }
  }

  static let empty = ClusterKeys(references: [], keys: [])

  /// Where the keys come from; paths are absolute.
  package let references: [SecretReference]
  private let keys: [ClusterKey]

  /// Whether no key is configured.
  package var isEmpty: Bool { keys.isEmpty }

  /// Returns the raw keys, 32 bytes each.
  package func reveal() -> [[UInt8]] { keys.map { $0.reveal() } }

  /// Loads the keys, at startup and on reload (SIGHUP).
  /// - Parameters:
  ///   - references: where to read the keys; paths must be absolute.
  ///   - environment: the variables of this process.
  /// - Returns: the keys, and warnings for the operator.
  /// - Throws: all problems found; the keys in use then stay unchanged.
  package static func load(
    _ references: [SecretReference], environment: [String: String]
  ) throws(Failure) -> (keys: ClusterKeys, warnings: [Problem]) {
    var keys: [ClusterKey] = []
    var problems: [Problem] = []
    var warnings: [Problem] = []
    for (index, reference) in references.enumerated() {
      do throws(SecretReference.Failure) {
        let (text, warning) = try reference.read(relativeTo: "/", environment: environment)
        if let warning { warnings.append(Problem(index: index, reason: warning)) }
        do throws(InvalidKeys) {
          let found = try parse(text)
          if found.isEmpty {
            problems.append(Problem(index: index, reason: "\(reference.place) contains no key"))
          }
          for key in found where !keys.contains(key) { keys.append(key) }
        } catch {
          problems += error.reasons.map {
            Problem(index: index, reason: "\(reference.errorPrefix)\($0)\(reference.isLiteral ? Self.pathHint : "")")
          }
        }
      } catch {
        problems.append(Problem(index: index, reason: error.reason, isMissing: error.isMissing))
      }
    }
    guard problems.isEmpty else { throw Failure(problems: problems) }
    return (ClusterKeys(references: references, keys: keys), warnings)
  }

  /// The hint for a literal that is not a key, and was probably meant as a path.
  private static let pathHint = " (to read a key file, write \"file:PATH\")"

  /// The error for text that is not a list of keys; `reasons` has one message per invalid line.
  package struct InvalidKeys: Error, Hashable, Sendable { package var reasons: [String] }

  /// Parses one key per line, ignoring blank lines and `#` comments.
  package static func parse(_ text: String) throws(InvalidKeys) -> [ClusterKey] {
    var keys: [ClusterKey] = []
    var reasons: [String] = []
    for (number, line) in KeyText(file: text).keys {
      // A cluster key cannot contain `#`, so a comment may follow it on the same line.
      let word = trimmed(line.prefix { $0 != "#" })
      if let key = ClusterKey(word) {
        keys.append(key)
      } else {
        let errorPrefix = text.contains(where: \.isNewline) ? "line \(number): " : ""
        let got = word.count == ClusterKey.digits ? "other characters" : "\(word.count) characters"
        reasons.append("\(errorPrefix)expected a key of \(ClusterKey.digits) hexadecimal digits, got \(got)")
      }
    }
    guard reasons.isEmpty else { throw InvalidKeys(reasons: reasons) }
    return keys
  }
}

extension SecretReference {
  /// The error message prefix that names the key's source.
  fileprivate var errorPrefix: String { isLiteral ? "" : "\(place): " }
}
