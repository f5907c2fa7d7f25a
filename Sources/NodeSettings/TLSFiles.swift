import Glibc
import JobModel
import TLS

/// The absolute paths of the `api.tls` files, which are read at startup and on reload (SIGHUP).
package struct TLSFiles: Hashable, Sendable {
  /// The PEM file with the server's certificate.
  package var certificate: String
  /// The PEM file with the certificate's private key.
  package var key: String
  /// The PEM file with the authorities trusted to sign client certificates, if any.
  package var clientCA: String?
  /// The PEM file with revocation lists for client certificates; requires `clientCA`.
  package var clientCRL: String?

  /// The parsed and validated contents of the files.
  package struct Loaded: Sendable {
    fileprivate let identity: TLSIdentity
    /// The authorities trusted to sign client certificates; `nil` without `client_ca`.
    fileprivate let clients: TrustedAuthorities?
    /// The revocation lists in effect; `nil` without `client_crl`.
    package let revocations: RevocationLists?
    /// The server context for new connections.
    package let context: TLSContext
    /// Non-fatal problems that the operator should fix.
    package let warnings: [TLSFileProblem]

    /// The validity period of the server's certificate.
    package var validity: CertificateValidity { CertificateValidity(identity) }
  }

  /// Reads all files and builds the server's TLS context.
  /// - Parameter now: in seconds since 1970.
  /// - Throws: all problems found.
  package func load(at now: Int64 = Int64(time(nil))) throws(TLSFileFailure) -> Loaded {
    var files = TLSFileReader(section: "api.tls")
    let (identity, clients, revocations) = read(&files)
    if let reason = revocations?.outOfForce(at: now) { files.warn(.revocations, reason) }
    // Not an error: the list may be that of an intermediate CA, which clients send with their certificates.
    if let clients, revocations?.areSigned(by: clients) == false {
      files.warn(.revocations, "not signed by a CA in client_ca; clients whose issuer has no list here are rejected")
    }
    guard files.failure == nil, let identity, let loaded = files.loaded(identity, clients, revocations) else {
      throw files.failure!
    }
    return loaded
  }

  /// Reloads all files. An unusable file keeps its previous contents while the others still take effect.
  /// - Returns: the contents now in effect, and the problems found.
  package func reload(after previous: Loaded, at now: Int64 = Int64(time(nil))) -> (Loaded, problems: [TLSFileProblem])
  {
    var files = TLSFileReader(section: "api.tls")
    var (identity, clients, revocations) = read(&files)
    if let reason = revocations?.outOfForce(at: now) {
      files.reject(.revocations, reason)
      revocations = nil
    }
    clients = clients ?? previous.clients
    revocations = revocations ?? previous.revocations
    if let trusted = clients, let lists = revocations, !lists.areSigned(by: trusted) {
      // Keep the previous authorities, and accept the new lists only if those authorities signed them.
      let matchesPrevious = previous.clients.map { lists.areSigned(by: $0) } ?? false
      let reason = "the lists of client_crl are not signed by a CA in client_ca"
      files.reject(matchesPrevious ? .authorities : .revocations, reason)
      if !matchesPrevious { revocations = previous.revocations }
      clients = previous.clients
    }
    // Only building the context reveals that a certificate is too weak for TLS. If that fails, build it again with the
    // previous certificate and key.
    let loaded =
      identity.flatMap { files.loaded($0, clients, revocations) }
      ?? files.loaded(previous.identity, clients, revocations)
    return (loaded ?? previous, files.problems)
  }

  private func read(_ files: inout TLSFileReader) -> (TLSIdentity?, TrustedAuthorities?, RevocationLists?) {
    let certificate = files.read(self.certificate, "certificate", as: .certificate)
    let key = files.read(self.key, "key", as: .key)
    var identity = files.identity(certificate, key)
    if identity?.isForServers == false {
      files.reject(.certificate, "not a server certificate; issue one with the extended key usage serverAuth")
      identity = nil
    }
    var clients = clientCA.flatMap { files.authorities($0, "client_ca") }
    if clients?.hasTrustAnchor == false {
      files.reject(.authorities, "contains no CA certificate; use the CA that issued the client certificates")
      clients = nil
    }
    return (identity, clients, clientCRL.flatMap { files.revocations($0, "client_crl") })
  }
}

extension TLSFileReader {
  /// Builds the server's TLS context, or records the problem and returns `nil`.
  fileprivate mutating func loaded(
    _ identity: TLSIdentity, _ clients: TrustedAuthorities?, _ revocations: RevocationLists?
  ) -> TLSFiles.Loaded? {
    let context = recordingErrors { () throws(InvalidPEM) in
      try TLSContext.server(identity, clients: clients?.with(revocations))
    }
    return context.map {
      TLSFiles.Loaded(
        identity: identity, clients: clients, revocations: revocations, context: $0, warnings: warnings)
    }
  }
}

/// The period in which a certificate is valid.
package struct CertificateValidity: Hashable, Sendable {
  /// The start of the period, in seconds since 1970.
  package var notBefore: Int64
  /// The end of the period, in seconds since 1970.
  package var notAfter: Int64

  /// How long before expiry the warnings begin.
  private static let warningSeconds: Int64 = 30 * 86_400

  /// Returns a warning if the certificate is not valid at `now` or expires within 30 days.
  ///
  /// Expiry is not an error: refusing to start would not help, and clients report the cause themselves.
  package func warning(at now: Int64) -> String? {
    if now > notAfter {
      return "the certificate expired on \(Self.date(notAfter)) and clients will reject it; renew it"
    }
    if now < notBefore {
      return "the certificate is valid from \(Self.date(notBefore)); clients will reject it until then"
    }
    guard notAfter - now < Self.warningSeconds else { return nil }
    return "the certificate expires in \((notAfter - now) / 86_400) days, on \(Self.date(notAfter)); renew it"
  }

  /// Formats seconds since 1970 as an RFC 3339 timestamp.
  package static func date(_ seconds: Int64) -> String { "\(Timestamp(milliseconds: seconds * 1000))" }
}

extension CertificateValidity {
  /// Takes the period from the identity's certificate.
  init(_ identity: TLSIdentity) { self.init(notBefore: identity.notBefore, notAfter: identity.notAfter) }
}
