import ExactText
import Gossip
import JobModel
import TLS

/// An encrypted secret, as a replicated record holds it.
///
/// The body is the runner, NUL, the name, NUL and the sealed value. The record is named by a hash of the part before the
/// value, since the two names can exceed a record's. The cipher authenticates that hash, so a value cannot be moved to
/// another runner.
package struct StoredSecret: Sendable {
  /// Leaves room in a record for the names and the cipher's overhead.
  package static let maximumValueBytes = 30 * 1024

  package let runner: RunnerName
  package let name: String
  private let sealed: [UInt8]

  /// Encrypts a value with the first key; returns `nil` if there is none.
  init?(_ value: String, named name: String, of runner: RunnerName, keys: [[UInt8]]) {
    guard let cipher = Self.cipher(keys, runner, name) else { return nil }
    self.runner = runner
    self.name = name
    sealed = cipher.seal(Array(value.utf8))
  }

  package init?(body: [UInt8]) {
    let parts = body.split(separator: 0, maxSplits: 2, omittingEmptySubsequences: false)
    guard parts.count == 3 else { return nil }
    runner = RunnerName(trusted: String(decoding: parts[0], as: UTF8.self))
    name = String(decoding: parts[1], as: UTF8.self)
    sealed = Array(parts[2])
  }

  var body: [UInt8] { Self.header(runner, name) + sealed }
  var recordName: String { Self.recordName(runner, name) }

  package static func isName(_ text: String) -> Bool {
    (1...128).contains(text.utf8.count)
      && text.allSatisfy { $0.isASCII && ($0.isLetter || $0.isNumber || "_.-".contains($0)) }
  }

  static func recordName(_ runner: RunnerName, _ name: String) -> String {
    SHA256.digest(header(runner, name)).hexadecimal
  }

  /// Decrypts the value; returns `nil` if none of the keys fits.
  func value(keys: [[UInt8]]) -> String? {
    Self.cipher(keys, runner, name)?.open(sealed).map { String(decoding: $0, as: UTF8.self) }
  }

  private static func header(_ runner: RunnerName, _ name: String) -> [UInt8] { Array("\(runner)\0\(name)\0".utf8) }

  /// AES-256-GCM, under keys that are derived for this secret alone.
  private static func cipher(_ keys: [[UInt8]], _ runner: RunnerName, _ name: String) -> Keyring? {
    try? Keyring(keys: keys, cluster: "\0secret \(recordName(runner, name))")
  }
}
