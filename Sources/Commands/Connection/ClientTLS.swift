import NodeSettings
import SupervisorClient
import TLS
import Terminal

/// TLS settings for `https://` endpoints: the trusted authorities and the client certificate.
extension ClientOptions {
  /// - Returns: `nil` if no endpoint uses TLS, or if neither authorities nor a certificate were given.
  func tls(_ environment: [String: String], _ endpoints: [Endpoint], profile: ClientProfile? = nil)
    throws(CommandFailure) -> TLSContext?
  {
    guard endpoints.contains(where: \.isSecure) else { return nil }
    let authorities =
      try NamedFile(caFile, option: "--ca-file", variable: "HERO_CA_FILE", environment)
      ?? profile?.authorities.map { NamedFile(profilePEM: $0) }
    let certificate = try NamedFile(
      tlsCertificate, option: "--tls-certificate", variable: "HERO_TLS_CERTIFICATE", environment,
      saved: profile?.tlsCertificate)
    let key = try NamedFile(tlsKey, option: "--tls-key", variable: "HERO_TLS_KEY", environment, saved: profile?.tlsKey)
    guard (certificate == nil) == (key == nil) else {
      throw .usage("--tls-certificate and --tls-key must be used together")
    }
    do throws(InvalidPEM) {
      var identity: TLSIdentity?
      if let certificate, let key { identity = try TLSIdentity(certificate: certificate.bytes, key: key.bytes) }
      guard authorities != nil || identity != nil else { return nil }
      var servers: TrustedAuthorities?
      if let authorities { servers = try TrustedAuthorities(pem: authorities.bytes) }
      return try TLSContext.client(servers: servers, identity: identity)
    } catch {
      let file =
        switch error.part {
        case .certificate: certificate
        case .key: key
        case .authorities, .revocations: authorities
        }
      throw .usage("\(file?.errorPrefix ?? ""): \(error.reason)")
    }
  }

  /// A file that was named by a flag, a variable or a profile.
  struct NamedFile {
    let bytes: [UInt8]
    /// The prefix for error messages, e.g. `--ca-file: PATH`.
    let errorPrefix: String

    init(profilePEM: String) { (bytes, errorPrefix) = (Array(profilePEM.utf8), "the profile's CA") }

    init?(
      _ optionValue: String?, option: String, variable: String, _ environment: [String: String], saved: String? = nil
    ) throws(CommandFailure) {
      let given = optionValue ?? environment[variable].flatMap { $0.isEmpty ? nil : $0 }
      guard let path = given ?? saved, !path.isEmpty else { return nil }
      let source = given == nil ? "the profile" : optionValue == nil ? variable : option
      errorPrefix = "\(source): \(path)"
      do throws(FileBytes.Failure) { bytes = try FileBytes.read(path, limit: 1 << 20).bytes } catch {
        throw .usage("\(errorPrefix): \(error.reason)")
      }
    }
  }
}

extension TLSError {
  /// Suggested remedies for the client's user.
  var hints: [String] {
    switch self {
    case .untrusted(.wrongName):
      ["use a host name that the certificate lists, or issue a certificate for this name"]
    case .untrusted(.unknownAuthority):
      ["pass the CA certificate with --ca-file or HERO_CA_FILE"]
    case .untrusted(.expired), .untrusted(.notYetValid):
      ["check this machine's clock, or renew the node's certificate"]
    case .untrusted(.revoked), .untrusted(.other): ["issue a new certificate for the node"]
    case .refused where isRefusedCertificate:
      ["pass a certificate that the node trusts with --tls-certificate and --tls-key"]
    case .notTLS, .plainHTTP, .truncated: ["if the node does not serve TLS, use http:// in place of https://"]
    default: []
    }
  }
}
