import EventLoop
import Glibc
import NodeSettings
import TLS
import Terminal

/// A certificate authority's directory: `ca.pem`, `ca.key`, `revoked.pem`, and `issued`, which has one line per
/// certificate (serial number, expiry, name). An issued certificate is written as `NAME.pem` and `NAME.key` to a
/// directory of the caller's choice, which may be this one.
struct AuthorityDirectory {
  let path: String
  var certificatePath: String { "\(path)/ca.pem" }
  var revocationsPath: String { "\(path)/revoked.pem" }
  private var keyPath: String { "\(path)/ca.key" }
  private var issuedPath: String { "\(path)/issued" }

  /// Names that the directory uses itself.
  private static let reserved: Set<String> = ["ca", "revoked", "issued"]

  /// Whether a node or client name is safe as a file name: 1 to 64 letters, digits, `.`, `-` or `_`, starting with a
  /// letter or digit, and not reserved.
  static func isName(_ name: String) -> Bool {
    guard (1...64).contains(name.utf8.count), !reserved.contains(name) else { return false }
    return name.utf8.allSatisfy(isPortableNameByte) && !".-_".contains(name[name.startIndex])
  }

  /// Makes a new authority in the directory, which is made too if it is missing.
  func create(named name: String, days: Int) throws(CommandFailure) -> CertificateAuthority {
    try Self.prepare(path)
    let lock = try lock()
    defer { close(lock) }
    guard access(certificatePath, F_OK) != 0, access(keyPath, F_OK) != 0 else {
      throw .usage(
        "\(path) already contains a CA",
        hints: ["choose another directory; replacing the CA would invalidate all its certificates"])
    }
    let authority = CertificateAuthority(named: name, days: days)
    let revocations: [UInt8]
    do throws(InvalidPEM) { revocations = try authority.revocationList().pem } catch { throw .failed(error.reason) }
    // Write the certificate last: its presence marks the authority as complete.
    try write(authority.keyPEM, to: keyPath, mode: 0o600, replaces: false)
    try write(revocations, to: revocationsPath, mode: 0o644, replaces: true)
    try write([], to: issuedPath, mode: 0o600, replaces: true)
    try write(authority.certificatePEM, to: certificatePath, mode: 0o644, replaces: false)
    return authority
  }

  /// Issues a certificate and records it so that it can be revoked later.
  /// - Parameter replaces: whether files of an earlier certificate of that name are replaced.
  func issue(
    _ name: String, for purpose: CertificateAuthority.Purpose, days: Int, to directory: String, replaces: Bool
  ) throws(CommandFailure) -> (certificatePath: String, keyPath: String, serial: String, notAfter: Int64) {
    let lock = try lock()
    defer { close(lock) }
    let authority = try load()
    let (certificatePath, keyPath) = ("\(directory)/\(name).pem", "\(directory)/\(name).key")
    for existing in [certificatePath, keyPath] where !replaces && access(existing, F_OK) == 0 {
      throw .usage("\(existing) already exists", hints: ["--replace overwrites it"])
    }
    let issued: CertificateAuthority.Issued
    do throws(CertificateAuthority.Refusal) {
      issued = try authority.issue(name, for: purpose, days: days)
    } catch {
      throw .usage("cannot issue \(name): \(error)")
    }
    try Self.prepare(directory)
    // Record it first: an unrecorded certificate could not be revoked.
    try recordIssued("\(issued.serial) \(CertificateValidity.date(issued.notAfter)) \(name)\n")
    try write(issued.key, to: keyPath, mode: 0o600, replaces: replaces)
    try write(issued.certificate, to: certificatePath, mode: 0o644, replaces: replaces)
    return (certificatePath, keyPath, issued.serial, issued.notAfter)
  }

  /// Revokes all certificates issued for a name so far.
  /// - Returns: how many those are, and how many of them were not revoked before.
  func revoke(_ name: String) throws(CommandFailure) -> (all: Int, new: Int) {
    let lock = try lock()
    defer { close(lock) }
    let authority = try load()
    let serials = String(decoding: try read(issuedPath), as: UTF8.self).split(separator: "\n").compactMap { line in
      let words = line.split(separator: " ")
      return words.count == 3 && words[2] == name ? String(words[0]) : nil
    }
    guard !serials.isEmpty else { throw .usage("\(path) has issued no certificate for \(name)") }
    let previous = try read(revocationsPath)
    let list: (pem: [UInt8], added: Int)
    do throws(InvalidPEM) { list = try authority.revocationList(adding: serials, to: previous) } catch {
      throw .failed("\(revocationsPath): \(error.reason)")
    }
    try write(list.pem, to: revocationsPath, mode: 0o644, replaces: true)
    return (serials.count, list.added)
  }

  /// Creates a directory and its missing parents, and checks that files can be created in it.
  private static func prepare(_ directory: String) throws(CommandFailure) {
    let path = directory + "/"
    for end in path.utf8.indices.dropFirst() where path.utf8[end] == UInt8(ascii: "/") {
      guard mkdir(String(path[..<end]), 0o700) == 0 || errno == EEXIST else {
        throw .failed("cannot create \(directory): \(errorText(errno))")
      }
    }
    guard access(directory.isEmpty ? "" : path, W_OK | X_OK) == 0 else {
      throw .failed("cannot write to \(quoted(directory)): \(errorText(errno))")
    }
  }

  private func load() throws(CommandFailure) -> CertificateAuthority {
    let (certificate, key) = (try read(certificatePath), try read(keyPath))
    do throws(InvalidPEM) { return try CertificateAuthority(certificate: certificate, key: key) } catch {
      let path = error.part == .key ? keyPath : certificatePath
      throw .usage("\(path): \(error.reason)")
    }
  }

  private func read(_ path: String) throws(CommandFailure) -> [UInt8] {
    do throws(FileBytes.Failure) { return try FileBytes.read(path).bytes } catch {
      let hints = error.code == ENOENT ? ["create a CA with `hero-supervisor cluster certs init --out DIR`"] : []
      throw .usage("cannot read \(path): \(error.reason)", hints: hints)
    }
  }

  private func write(_ bytes: [UInt8], to path: String, mode: mode_t, replaces: Bool) throws(CommandFailure) {
    do throws(UVError) { try DurableFile.write(bytes, to: path, mode: mode, replaces: replaces) } catch {
      throw .failed("cannot write \(path): \(errorText(-error.code))")
    }
  }

  /// Appends a line to `issued` with a single write(2), and syncs it to disk.
  private func recordIssued(_ line: String) throws(CommandFailure) {
    let descriptor = open(issuedPath, O_WRONLY | O_CREAT | O_APPEND | O_CLOEXEC, 0o600)
    let bytes = Array(line.utf8)
    defer { close(descriptor) }
    guard descriptor >= 0, Glibc.write(descriptor, bytes, bytes.count) == bytes.count, fsync(descriptor) == 0 else {
      throw .failed("cannot write \(issuedPath): \(errorText(errno))")
    }
  }

  /// Locks the directory against lost updates by concurrent commands. Closing the descriptor unlocks it (flock(2)).
  private func lock() throws(CommandFailure) -> Int32 {
    let descriptor = open(path, O_RDONLY | O_DIRECTORY | O_CLOEXEC)
    guard descriptor >= 0, flock(descriptor, LOCK_EX) == 0 else {
      defer { if descriptor >= 0 { close(descriptor) } }
      throw .usage(
        "cannot use the CA directory \(path): \(errorText(errno))",
        hints: ["create a CA with `hero-supervisor cluster certs init --out DIR`"])
    }
    return descriptor
  }
}
