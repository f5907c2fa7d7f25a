import ExactText
import Glibc
import JobModel

/// A key or a password that cannot slip into output: every way of printing it gives `***`.
package struct Secret: Hashable, Sendable, CustomStringConvertible, CustomDebugStringConvertible, CustomReflectable {
  private let value: String

  /// Wraps `value` without validating it.
  package init(_ value: String) { self.value = value }

  var isTooShortForKey: Bool { value.utf8.count < KeyText.minimumBytes }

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

  package init(_ text: String) {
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
    /// The secrets, at least one.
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
    let found = if case .file = self { KeyText(file: text) } else { KeyText(value: text) }
    let place = absolute(relativeTo: directory).place
    var notes = found.keyLikeComments.map { "line \($0) of \(place) begins with # and is ignored as a comment" }
    guard !found.keys.isEmpty else {
      // An empty file may be a placeholder for one that exists on the node's machine.
      throw Failure(
        reason: (["\(place) contains no key"] + notes).joined(separator: "; "), isMissing: text.isEmpty)
    }
    for (line, key) in found.keys {
      // An invisible character before a `#` would turn a comment into a key.
      if case .file = self, key.unicodeScalars.contains(where: Self.isInvisible) {
        throw Failure(reason: "line \(line) of \(place) contains an invisible or control character", isMissing: false)
      }
      let words = key.split(whereSeparator: \.isWhitespace)
      if words.dropFirst().contains(where: { $0.first == "#" }) {
        notes.append("the # in line \(line) of \(place) is part of the key; put comments on their own lines")
      } else if words.count > 1, ["//", "/*", ";", "--"].contains(where: key.hasPrefix) {
        notes.append("line \(line) of \(place) is used as a key; begin comments with #")
      }
    }
    if let warning { notes.append(warning) }
    return Resolution(
      secrets: found.keys.map { Secret($0.text) }, warning: notes.isEmpty ? nil : notes.joined(separator: "; "))
  }

  private static func isInvisible(_ scalar: Unicode.Scalar) -> Bool {
    let category = scalar.properties.generalCategory
    return scalar != "\t" && (category == .control || category == .format)
  }

  /// Returns a literal or a variable verbatim; `nil` for a file.
  func value(in environment: [String: String]) -> Secret? {
    switch self {
    case .literal(let secret): secret
    case .environment(let name): environment[name].map { Secret($0) }
    case .file: nil
    }
  }

  /// Names the source in a message.
  var place: String {
    switch self {
    case .literal: "the value"
    case .environment(let name): "the environment variable \(name)"
    case .file(let path): path
    }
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
      let text: String
      do throws(TextFile.Failure) { text = try TextFile.decode(file.bytes) } catch {
        throw Failure(reason: "\(path): \(error.reason)", isMissing: false)
      }
      guard !file.isWritableByOthers else {
        throw Failure(
          reason: "\(path) is writable by other users (mode \(file.permissions)); \(file.remedy(at: path))",
          isMissing: false)
      }
      return (text, file.permissionWarning(at: path))
    }
  }

  /// Whether it is the secret itself.
  var isLiteral: Bool { if case .literal = self { true } else { false } }

  /// Whether a literal looks like a path or a variable, which would make a guessable key.
  var resemblesReference: Bool {
    guard case .literal(let secret) = self else { return false }
    let text = trimmed(secret.reveal())
    if text.hasPrefix("$"), text.dropFirst().allSatisfy({ $0.isUppercase || $0 == "_" }) { return true }
    if text.hasPrefix("/"), access(text, F_OK) == 0 { return true }
    return ["${", "$(", "./", "~/", "/etc/", "/run/", "file:", "env:"].contains(where: text.lowercased().hasPrefix)
  }

  /// Returns the reference with its `file:` path made absolute.
  func absolute(relativeTo directory: String) -> SecretReference {
    guard case .file(let path) = self else { return self }
    return .file(absolutePath(path, relativeTo: directory))
  }
}

/// `path`, made absolute; `.` and `..` stay as they are.
func absolutePath(_ path: String, relativeTo directory: String) -> String {
  path.hasPrefix("/") ? path : directory.hasSuffix("/") ? directory + path : "\(directory)/\(path)"
}
