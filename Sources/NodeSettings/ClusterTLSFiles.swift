import Cluster
import Glibc
import TLS

/// The absolute paths of the `cluster.tls` files, which are read at startup and on reload (SIGHUP).
package struct ClusterTLSFiles: Hashable, Sendable {
  /// The PEM file with this node's certificate.
  package var certificate: String
  /// The PEM file with the certificate's private key.
  package var privateKey: String
  /// The PEM file with the authorities trusted to sign peers' certificates.
  package var ca: String
  /// The PEM file with certificate revocation lists, if any.
  package var crl: String?
  /// The PEM file with the key of the first authority in `ca`, if this node issues its own certificate.
  package var caKey: String?

  /// The parsed and validated contents of the files.
  package struct Loaded: Sendable {
    fileprivate var parts: Parts
    /// The credentials with which peer links authenticate.
    package let certificates: LinkCertificates
    /// Non-fatal problems that the operator should fix.
    package var warnings: [TLSFileProblem]

    /// The validity period of this node's certificate.
    package var validity: CertificateValidity { CertificateValidity(parts.identity) }
    package var authorityValidity: CertificateValidity {
      CertificateValidity(notBefore: 0, notAfter: parts.authorities.notAfter)
    }
    /// The revocation lists in effect; `nil` without `crl`.
    package var revocations: RevocationLists? { parts.revocations }
  }

  fileprivate struct Parts: Sendable {
    var identity: TLSIdentity
    var authorities: TrustedAuthorities
    var revocations: RevocationLists?

    /// Why peers that trust the same authorities would reject this node's certificate, or `nil` if they would not.
    /// Expiry and revocation do not count: the check is only whether the files belong together.
    var refusal: String? { authorities.with(revocations).refusal(ofPeer: identity) }
  }

  /// Reads all files and builds the credentials for peer links.
  /// - Parameters:
  ///   - name: this node's name, which the certificate must match.
  ///   - now: in seconds since 1970.
  /// - Throws: all problems found.
  package func load(for name: String, at now: Int64 = Int64(time(nil))) throws(TLSFileFailure) -> Loaded {
    var files = TLSFileReader(section: "cluster.tls")
    let (identity, authorities, revocations) = read(&files, for: name)
    if let failure = files.failure { throw failure }
    guard let identity, let authorities else { preconditionFailure("an unreadable file reported no problem") }
    if let reason = revocations?.outOfForce(at: now) { files.warn(.revocations, reason) }
    let parts = Parts(identity: identity, authorities: authorities, revocations: revocations)
    if let reason = parts.refusal { files.reject(.authorities, Self.mismatch(identity, reason)) }
    let certificates = files.certificates(of: parts)
    _ = readAuthority(&files)
    guard let certificates, files.failure == nil else { throw files.failure! }
    return Loaded(parts: parts, certificates: certificates, warnings: files.warnings)
  }

  /// Reloads all files. An unusable file keeps its previous contents while the others still take effect, so that one
  /// mistake neither closes the links nor delays a revocation.
  /// - Returns: the contents now in effect, and the problems found.
  package func reload(
    for name: String, after previous: Loaded, at now: Int64 = Int64(time(nil))
  ) -> (Loaded, problems: [TLSFileProblem]) {
    var files = TLSFileReader(section: "cluster.tls")
    var (identity, authorities, revocations) = read(&files, for: name)
    if let found = identity, found.notAfter < now, previous.validity.notAfter >= now {
      files.reject(.certificate, "the certificate expired on \(CertificateValidity.date(found.notAfter))")
      identity = nil
    }
    if let reason = revocations?.outOfForce(at: now) {
      files.reject(.revocations, reason)
      revocations = nil
    }
    // Try the combinations of new and previous contents, all new first, and take the first that peers would accept.
    // Each bit of `keptMask` keeps the previous contents of one part: 1 identity, 2 authorities, 4 revocations.
    // Counting upwards thus gives up the new identity first, and the new revocations last.
    var mismatch: String?
    for keptMask in 0..<8 {
      var parts = previous.parts
      if keptMask & 1 == 0, let identity { parts.identity = identity }
      if keptMask & 2 == 0, let authorities { parts.authorities = authorities }
      if keptMask & 4 == 0, let revocations { parts.revocations = revocations }
      if let reason = parts.refusal {
        mismatch = mismatch ?? Self.mismatch(parts.identity, reason)
        continue
      }
      if let mismatch {
        let blamed: [(Int, InvalidPEM.Part)] = [(1, .certificate), (2, .authorities), (4, .revocations)]
        for (bit, part) in blamed where keptMask & bit != 0 { files.reject(part, mismatch) }
      }
      guard let certificates = files.certificates(of: parts) else { break }
      return (Loaded(parts: parts, certificates: certificates, warnings: files.warnings), files.problems)
    }
    if files.failure == nil {
      files.reject(.certificate, mismatch ?? "it does not match the other files of cluster.tls")
    }
    return (previous, files.problems)
  }

  private static func mismatch(_ identity: TLSIdentity, _ reason: String) -> String {
    "peers would reject this node's certificate (\(identity.subject)): \(reason)"
  }

  private func read(
    _ files: inout TLSFileReader, for name: String
  ) -> (TLSIdentity?, TrustedAuthorities?, RevocationLists?) {
    let certificate = files.read(self.certificate, "certificate", as: .certificate)
    let key = files.read(privateKey, "private_key", as: .key)
    var identity = files.identity(certificate, key)
    if let found = identity, !found.isFor(name) {
      let names = found.names.isEmpty ? "no name at all" : found.names
      files.reject(.certificate, "expected a certificate for this node, DNS:\(name), but it is for \(names)")
      identity = nil
    }
    let authorities = files.authorities(ca, "ca")
    return (identity, authorities, crl.flatMap { files.revocations($0, "crl") })
  }
}

extension TLSFileReader {
  fileprivate mutating func certificates(of parts: ClusterTLSFiles.Parts) -> LinkCertificates? {
    recordingErrors { () throws(InvalidPEM) in
      try LinkCertificates(parts.identity, authorities: parts.authorities.with(parts.revocations))
    }
  }
}
