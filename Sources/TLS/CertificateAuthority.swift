import COpenSSL
import Glibc

/// A private certificate authority that issues and revokes node and client certificates. Keys are ECDSA on P-256.
public struct CertificateAuthority: Sendable {
  /// The reason why a certificate could not be issued.
  public struct Refusal: Error, Hashable, Sendable, CustomStringConvertible {
    public let description: String
  }

  /// What a certificate is for.
  public enum Purpose: Hashable, Sendable {
    /// A server with these DNS names and IP addresses, which also acts as a client toward its peers.
    case node(names: [String], addresses: [String])
    case client
  }

  /// A certificate with its key, in PEM.
  public struct Issued: Sendable {
    /// The signed certificate in PEM.
    public let certificate: [UInt8]
    /// The unencrypted private key in PEM.
    public let key: [UInt8]
    /// The unique serial number, in hexadecimal.
    public let serial: String
    /// The end of the validity period, in seconds since 1970.
    public let notAfter: Int64
  }

  let certificate: Certificate
  private let key: Owned

  /// How far the clock of another machine may be behind that of this one, in seconds.
  private static let clockSkew = 3600
  private static let secondsPerDay = 86_400

  /// Creates an authority with a new key and a self-signed certificate.
  /// - Parameters:
  ///   - name: the common name, which should differ from that of any other authority, past or present.
  ///   - days: how long it is valid.
  public init(named name: String, days: Int) {
    let key = Owned(hero_new_p256_key()) { EVP_PKEY_free($0) }
    let certificate = Self.unsignedCertificate(subject: name, key: key, seconds: days * Self.secondsPerDay)
    X509_set_issuer_name(certificate.raw, X509_get_subject_name(certificate.raw))
    Self.add(
      [
        // pathlen:0 allows it to sign leaf certificates but no intermediate authorities.
        (NID_basic_constraints, "critical,CA:TRUE,pathlen:0"), (NID_key_usage, "critical,keyCertSign,cRLSign"),
        (NID_subject_key_identifier, "hash"),
      ], to: certificate, issuer: certificate)
    Self.sign(certificate, by: key)
    self.certificate = certificate
    self.key = key
  }

  /// Loads an existing authority from its PEM certificate and key.
  /// - Throws: `InvalidPEM` if either is unreadable, they do not match, or the certificate is not a CA certificate.
  public init(certificate: [UInt8], key: [UInt8]) throws(InvalidPEM) {
    let identity = try TLSIdentity(certificate: certificate, key: key)
    guard X509_check_ca(identity.certificate.raw) == 1 else {
      throw InvalidPEM(part: .certificate, reason: "not a CA certificate (\(identity.subject))")
    }
    self.certificate = identity.certificate
    self.key = identity.key
  }

  /// The certificate to distribute to everyone who should trust this authority.
  public var certificatePEM: [UInt8] { certificate.pem }
  /// The unencrypted signing key, which must be kept secret.
  public var keyPEM: [UInt8] { Self.pem(of: key) }
  /// The end of the authority's validity period, in seconds since 1970.
  public var notAfter: Int64 { certificate.notAfter }

  // MARK: Certificates

  /// Signs a certificate for a new key.
  /// - Parameters:
  ///   - name: the common name of the node or client, at most 64 bytes.
  ///   - days: how long it is valid, but never longer than the authority.
  /// - Throws: `Refusal` if a name or address in `purpose` is invalid, or if the authority has expired.
  public func issue(_ name: String, for purpose: Purpose, days: Int) throws(Refusal) -> Issued {
    try issue(name, for: purpose, seconds: days * Self.secondsPerDay)
  }

  /// Like `issue(_:for:days:)`, with the validity period in seconds.
  public func issue(_ name: String, for purpose: Purpose, seconds: Int) throws(Refusal) -> Issued {
    if case .node(let names, _) = purpose, names.contains(where: Self.isMemberHost) {
      throw Refusal(description: "the name \(Self.memberHost) is reserved for members")
    }
    return try issue(name, for: purpose, seconds: seconds, key: nil, backdating: nil)
  }

  /// - Parameters:
  ///   - key: the key to certify; `nil` generates one.
  ///   - backdating: how many seconds ago its validity begins, but not before the authority's.
  func issue(_ name: String, for purpose: Purpose, seconds: Int, key: Owned?, backdating: Int?) throws(Refusal)
    -> Issued
  {
    let key = key ?? Owned(hero_new_p256_key()) { EVP_PKEY_free($0) }
    let certificate = Self.unsignedCertificate(subject: name, key: key, seconds: seconds)
    if let backdating {
      ASN1_TIME_set(X509_getm_notBefore(certificate.raw), max(time(nil) - backdating, Int(self.certificate.notBefore)))
    }
    guard notAfter > Int64(time(nil)) else { throw Refusal(description: "the CA certificate has expired") }
    if certificate.notAfter > notAfter {
      X509_set1_notAfter(certificate.raw, X509_get0_notAfter(self.certificate.raw))
    }
    X509_set_issuer_name(certificate.raw, X509_get_subject_name(self.certificate.raw))
    var entries = [
      (NID_basic_constraints, "critical,CA:FALSE"), (NID_key_usage, "critical,digitalSignature"),
      (NID_ext_key_usage, purpose == .client ? "clientAuth" : "serverAuth,clientAuth"),
      (NID_subject_key_identifier, "hash"), (NID_authority_key_identifier, "keyid"),
    ]
    if case .node(let names, let addresses) = purpose {
      for name in names where !Self.isHostName(name) {
        throw Refusal(description: "\"\(name)\" is not a valid host name")
      }
      let all = names.map { "DNS:\($0)" } + addresses.map { "IP:\($0)" }
      entries.append((NID_subject_alt_name, all.joined(separator: ",")))
    }
    guard Self.add(entries, to: certificate, issuer: self.certificate) else {
      throw Refusal(description: "one of its DNS names or IP addresses is invalid")
    }
    Self.sign(certificate, by: self.key)
    return Issued(
      certificate: certificate.pem, key: Self.pem(of: key), serial: Self.serial(of: certificate),
      notAfter: certificate.notAfter)
  }

  /// Validates a DNS name: labels of letters, digits, `-` and `_`, the first of which may be `*`. This excludes
  /// characters that a parser of certificate names could misinterpret.
  static func isHostName(_ name: String) -> Bool {
    guard (1...253).contains(name.utf8.count) else { return false }
    let labels = name.utf8.split(separator: UInt8(ascii: "."), omittingEmptySubsequences: false)
    let allowed = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_".utf8
    return labels.enumerated().allSatisfy { index, label in
      if index == 0, labels.count > 2, label.elementsEqual("*".utf8) { return true }
      return (1...63).contains(label.count) && label.allSatisfy { allowed.contains($0) }
    }
  }

  private static func unsignedCertificate(subject: String, key: Owned, seconds: Int) -> Certificate {
    let certificate = Certificate(owning: X509_new())
    // Versions are encoded from 0, so this is X.509 v3.
    X509_set_version(certificate.raw, 2)
    let number = Owned(BN_new()) { BN_free($0) }
    // 127 random bits, never 0.
    BN_rand(number.raw, 127, BN_RAND_TOP_ONE, BN_RAND_BOTTOM_ANY)
    BN_to_ASN1_INTEGER(number.raw, X509_get_serialNumber(certificate.raw))
    X509_gmtime_adj(X509_getm_notBefore(certificate.raw), -clockSkew)
    X509_gmtime_adj(X509_getm_notAfter(certificate.raw), seconds)
    // `MBSTRING_FLAG` equals `MBSTRING_UTF8`; -1 and 0 append the entry as a new component of the name.
    X509_NAME_add_entry_by_txt(
      X509_get_subject_name(certificate.raw), "CN", MBSTRING_FLAG, Array(subject.utf8), Int32(subject.utf8.count), -1, 0
    )
    X509_set_pubkey(certificate.raw, key.raw)
    return certificate
  }

  /// Adds X.509 extensions, each an OpenSSL NID with a value as in x509v3_config(5). Returns `false` if one is invalid.
  @discardableResult
  private static func add(_ entries: [(Int32, String)], to certificate: Certificate, issuer: Certificate) -> Bool {
    var context = X509V3_CTX()
    X509V3_set_ctx(&context, issuer.raw, certificate.raw, nil, nil, 0)
    for (kind, value) in entries {
      OpenSSLErrors.clear()
      guard let entry = X509V3_EXT_nconf_nid(nil, &context, kind, value) else { return false }
      X509_add_ext(certificate.raw, entry, -1)
      X509_EXTENSION_free(entry)
    }
    return true
  }

  private static func sign(_ certificate: Certificate, by key: Owned) {
    precondition(X509_sign(certificate.raw, key.raw, EVP_sha256()) > 0, "ECDSA failed")
  }

  private static func pem(of key: Owned) -> [UInt8] {
    bytesWritten { PEM_write_bio_PrivateKey($0, key.raw, nil, nil, 0, nil, nil) }
  }

  private static func serial(of certificate: Certificate) -> String {
    let number = Owned(ASN1_INTEGER_to_BN(X509_get0_serialNumber(certificate.raw), nil)) { BN_free($0) }
    let digits = BN_bn2hex(number.raw)
    // This is the macro `OPENSSL_free`; the other arguments are a source file and line for debugging.
    defer { CRYPTO_free(digits, "", 0) }
    return digits.map { String(cString: $0) } ?? ""
  }

  // MARK: Revocation

  /// Signs a revocation list (RFC 5280, section 5). It is valid as long as the authority, so it needs redistributing
  /// only after a revocation.
  /// - Parameters:
  ///   - serials: the hexadecimal serial numbers to revoke.
  ///   - previous: the current list in PEM, whose entries are kept.
  /// - Returns: the new list in PEM and the number of entries added.
  public func revocationList(
    adding serials: [String] = [], to previous: [UInt8]? = nil
  ) throws(InvalidPEM) -> (pem: [UInt8], added: Int) {
    let list = try Self.copy(of: previous)
    // Versions are encoded from 0, so this is a v2 list.
    X509_CRL_set_version(list.raw, 1)
    X509_CRL_set_issuer_name(list.raw, X509_get_subject_name(certificate.raw))
    let now = ASN1_TIME_set(nil, time(nil))
    defer { ASN1_STRING_free(now) }
    // Backdate it like a certificate, or a verifier with a slow clock would find it not yet valid and reject everyone.
    let begin = ASN1_TIME_set(nil, time(nil) - Self.clockSkew)
    defer { ASN1_STRING_free(begin) }
    X509_CRL_set1_lastUpdate(list.raw, begin)
    X509_CRL_set1_nextUpdate(list.raw, X509_get0_notAfter(certificate.raw))
    renumber(list)
    var added = 0
    for serial in serials where Self.revoke(serial, in: list, at: now) { added += 1 }
    X509_CRL_sort(list.raw)
    precondition(X509_CRL_sign(list.raw, key.raw, EVP_sha256()) > 0, "ECDSA failed")
    return (bytesWritten { PEM_write_bio_X509_CRL($0, list.raw) }, added)
  }

  private static func copy(of previous: [UInt8]?) throws(InvalidPEM) -> Owned {
    guard let previous else { return Owned(X509_CRL_new()) { X509_CRL_free($0) } }
    OpenSSLErrors.clear()
    guard let list = withReader(of: previous, { PEM_read_bio_X509_CRL($0, nil, noPassphrase, nil) }) else {
      throw InvalidPEM(
        part: .revocations, reason: "the revocation list in it cannot be read: \(OpenSSLErrors.take().text)")
    }
    return Owned(list) { X509_CRL_free($0) }
  }

  /// Increments the CRL number (RFC 5280, section 5.2.3) and adds the authority key identifier if it is missing.
  private func renumber(_ list: Owned) {
    var number: Int64 = 0
    if let raw = X509_CRL_get_ext_d2i(list.raw, NID_crl_number, nil, nil) {
      let integer = raw.assumingMemoryBound(to: ASN1_INTEGER.self)
      ASN1_INTEGER_get_int64(&number, integer)
      ASN1_INTEGER_free(integer)
    }
    let next = ASN1_INTEGER_new()
    defer { ASN1_INTEGER_free(next) }
    ASN1_INTEGER_set_int64(next, number + 1)
    X509_CRL_add1_ext_i2d(list.raw, NID_crl_number, next, 0, UInt(X509V3_ADD_REPLACE))
    guard X509_CRL_get_ext_by_NID(list.raw, NID_authority_key_identifier, -1) < 0 else { return }
    var context = X509V3_CTX()
    X509V3_set_ctx(&context, certificate.raw, nil, nil, list.raw, 0)
    guard let entry = X509V3_EXT_nconf_nid(nil, &context, NID_authority_key_identifier, "keyid") else { return }
    X509_CRL_add_ext(list.raw, entry, -1)
    X509_EXTENSION_free(entry)
  }

  /// Adds a serial number to the list. Returns `false` if it is malformed or already listed.
  private static func revoke(
    _ serial: String, in list: Owned, at now: UnsafeMutablePointer<ASN1_TIME>?
  ) -> Bool {
    let isNew = withSerialNumber(serial) { number in
      var found: OpaquePointer?
      guard X509_CRL_get0_by_serial(list.raw, &found, number) == 0, let entry = X509_REVOKED_new() else { return false }
      X509_REVOKED_set_serialNumber(entry, number)
      X509_REVOKED_set_revocationDate(entry, now)
      X509_CRL_add0_revoked(list.raw, entry)
      return true
    }
    return isNew ?? false
  }
}
