import Glibc
import Logging
import TLS

/// An error or warning about a file of `api.tls` or `cluster.tls`.
package struct TLSFileProblem: Hashable, Sendable, CustomStringConvertible {
  /// The setting's full path, e.g. `api.tls.key`.
  package var setting: String
  /// The message for the operator; it never quotes the file's contents.
  package var reason: String
  /// Whether the file is missing, which is expected when checking another machine's configuration.
  var isMissing = false

  package var description: String { "\(setting): \(reason)" }

  /// The message that a node logs when a reloaded file is unusable.
  package static let unusableMessage: Logger.Message = "a TLS file is unusable; its previous contents stay in use"
}

/// The error thrown when a TLS section cannot be loaded; certificates in use stay unchanged.
package struct TLSFileFailure: Error, Hashable, Sendable, CustomStringConvertible {
  /// All problems found in the section.
  package var problems: [TLSFileProblem]
  package var description: String { problems.map(\.description).joined(separator: "; ") }
}

/// Reads the files of a section, and collects what is wrong with them.
struct TLSFileReader {
  /// `api.tls` or `cluster.tls`.
  let section: String
  /// Non-fatal problems that the operator should fix.
  private(set) var warnings: [TLSFileProblem] = []
  private(set) var problems: [TLSFileProblem] = []
  /// The setting and file that each PEM part came from.
  private var sources: [InvalidPEM.Part: (setting: String, path: String)] = [:]
  /// Why a file is not text. It is reported only if OpenSSL cannot read the file either.
  private var textFailures: [InvalidPEM.Part: TextFile.Failure] = [:]

  init(section: String) { self.section = section }

  /// Returns a file's contents, or records a problem and returns `nil`.
  mutating func read(_ path: String, _ setting: String, as part: InvalidPEM.Part) -> [UInt8]? {
    let setting = "\(section).\(setting)"
    sources[part] = (setting, path)
    do throws(FileBytes.Failure) {
      let file = try FileBytes.read(path, limit: 1 << 20)
      if part == .key, let warning = file.permissionWarning(at: path) {
        warnings.append(TLSFileProblem(setting: setting, reason: warning))
      }
      do throws(TextFile.Failure) { return Array(try TextFile.decode(file.bytes).utf8) } catch {
        // Text before the `-----BEGIN` line may be in any encoding (RFC 7468, section 2), so OpenSSL judges the rest.
        textFailures[part] = error
        return file.bytes
      }
    } catch {
      problems.append(
        TLSFileProblem(
          setting: setting, reason: "cannot read \(path): \(error.reason)", isMissing: error.code == ENOENT))
      return nil
    }
  }

  /// Parses a certificate and its private key; returns `nil` if either is unusable.
  mutating func identity(_ certificate: [UInt8]?, _ key: [UInt8]?) -> TLSIdentity? {
    guard let certificate, let key else { return nil }
    return recordingErrors { () throws(InvalidPEM) in try TLSIdentity(certificate: certificate, key: key) }
  }

  /// Reads trusted authorities, without revocation lists.
  mutating func authorities(_ path: String, _ setting: String) -> TrustedAuthorities? {
    guard let pem = read(path, setting, as: .authorities) else { return nil }
    return recordingErrors { () throws(InvalidPEM) in try TrustedAuthorities(pem: pem) }
  }

  mutating func revocations(_ path: String, _ setting: String) -> RevocationLists? {
    guard let pem = read(path, setting, as: .revocations) else { return nil }
    return recordingErrors { () throws(InvalidPEM) in try RevocationLists(pem: pem) }
  }

  /// Returns the result of `make`, or records its error and returns `nil`.
  mutating func recordingErrors<Value>(_ make: () throws(InvalidPEM) -> Value) -> Value? {
    do throws(InvalidPEM) { return try make() } catch {
      reject(error.part, error.reason + (textFailures[error.part].map { " (\($0.reason))" } ?? ""))
      return nil
    }
  }

  /// Records an error in a file that was read.
  mutating func reject(_ part: InvalidPEM.Part, _ reason: String) { problems.append(problem(part, reason)) }

  /// Records a non-fatal problem in a file that was read.
  mutating func warn(_ part: InvalidPEM.Part, _ reason: String) { warnings.append(problem(part, reason)) }

  private func problem(_ part: InvalidPEM.Part, _ reason: String) -> TLSFileProblem {
    let source = sources[part] ?? (section, "")
    return TLSFileProblem(setting: source.setting, reason: "\(source.path): \(reason)")
  }

  /// What is wrong with the files; `nil` when all can be used.
  var failure: TLSFileFailure? { problems.isEmpty ? nil : TLSFileFailure(problems: problems) }
}
