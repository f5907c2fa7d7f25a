import ExactText

/// A key or a password that cannot slip into output: every way of printing it gives `***`.
package struct Secret: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
  private let value: String

  /// Wraps `value` without validating it.
  package init(_ value: String) { self.value = value }

  /// The minimum length of an API key: 64 bits of entropy if it is random hexadecimal.
  static let minimumKeyBytes = 16

  var isTooShortForKey: Bool { value.utf8.count < Self.minimumKeyBytes }

  /// Returns the secret in plain text. Call it only where the value is needed, and never log the result.
  package func reveal() -> String { value }

  package var description: String { "***" }
  package var debugDescription: String { "***" }
  package var customMirror: Mirror { Mirror(self, children: []) }
}

/// How the configuration names a secret: the literal itself, `env:NAME`, or `file:PATH`.
package enum SecretReference: Hashable, Sendable, CustomStringConvertible {
  case literal(Secret)
  case environment(String)
  case file(String)

  init(_ text: String) {
    if text.hasPrefix("env:") {
      self = .environment(String(text.dropFirst("env:".count)))
    } else if text.hasPrefix("file:") {
      self = .file(String(text.dropFirst("file:".count)))
    } else {
      self = .literal(Secret(text))
    }
  }

  /// The reference as it may be shown: where a secret comes from, never what it is.
  package var description: String {
    switch self {
    case .literal: "***"
    case .environment(let name): "env:\(name)"
    case .file(let path): "file:\(path)"
    }
  }

  /// The result of resolving a reference.
  package struct Resolution {
    /// One secret for a literal or a variable; one per non-blank line for a file.
    package var secrets: [Secret]
    /// A non-fatal problem that the operator should fix.
    package var warning: String?
  }

  /// The error thrown when a reference cannot be resolved.
  package struct Failure: Error, Equatable {
    /// The message for the operator, which is printed after the path of the setting.
    package let reason: String
    /// Whether the secret is merely unavailable here, and may exist on the machine that will use it.
    var isMissing = true
  }

  /// Fetches the secret.
  /// - Parameters:
  ///   - directory: what a relative `file:` path is relative to.
  ///   - environment: the variables of this process.
  package func resolve(relativeTo directory: String, environment: [String: String]) throws(Failure) -> Resolution {
    let (text, warning) = try read(relativeTo: directory, environment: environment)
    guard case .file(let path) = self else { return Resolution(secrets: [Secret(text)]) }
    let secrets = text.split(whereSeparator: \.isNewline).map(trimmed).filter { !$0.isEmpty }.map { Secret($0) }
    guard !secrets.isEmpty else {
      throw Failure(reason: "\(absolutePath(path, relativeTo: directory)) is empty")
    }
    return Resolution(secrets: secrets, warning: warning)
  }

  /// Returns the referenced text verbatim, and a warning if other users can read its file.
  func read(
    relativeTo directory: String, environment: [String: String]
  ) throws(Failure) -> (text: String, warning: String?) {
    switch self {
    case .literal(let secret):
      guard !secret.reveal().isEmpty else { throw Failure(reason: "must not be empty") }
      return (secret.reveal(), nil)
    case .environment(let name):
      guard let value = environment[name], !value.isEmpty else {
        throw Failure(reason: "the environment variable \(name) is \(environment[name] == nil ? "not set" : "empty")")
      }
      return (value, nil)
    case .file(let path):
      let path = absolutePath(path, relativeTo: directory)
      let file: FileBytes
      do throws(FileBytes.Failure) { file = try .read(path, limit: 1 << 20) } catch {
        throw Failure(reason: "cannot read \(path): \(error.reason)")
      }
      guard let text = String(validating: file.bytes, as: UTF8.self) else {
        throw Failure(reason: "\(path) is not UTF-8 text", isMissing: false)
      }
      // A byte order mark is invisible in an editor but would become part of the first secret.
      guard !file.bytes.beginsWithByteOrderMark else {
        throw Failure(reason: "\(path) begins with a byte order mark; write it as UTF-8 without one", isMissing: false)
      }
      guard !file.isWritableByOthers else {
        throw Failure(
          reason: "\(path) is writable by other users (mode \(file.permissions)); do `chmod 600 \(path)`",
          isMissing: false)
      }
      return (text, file.permissionWarning(at: path))
    }
  }

  /// Whether it is the secret itself.
  var isLiteral: Bool { if case .literal = self { true } else { false } }

  /// Returns the reference with its `file:` path made absolute.
  func absolute(relativeTo directory: String) -> SecretReference {
    guard case .file(let path) = self else { return self }
    return .file(absolutePath(path, relativeTo: directory))
  }
}

/// `text` without the white space at its ends.
package func trimmed(_ text: some StringProtocol) -> String {
  let rest = text.drop(while: \.isWhitespace)
  guard let last = rest.lastIndex(where: { !$0.isWhitespace }) else { return "" }
  return String(rest[...last])
}

/// `path`, made absolute; `.` and `..` stay as they are.
func absolutePath(_ path: String, relativeTo directory: String) -> String {
  path.hasPrefix("/") ? path : directory.hasSuffix("/") ? directory + path : "\(directory)/\(path)"
}
