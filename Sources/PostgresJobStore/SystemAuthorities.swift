import Glibc

/// `sslrootcert=system`. A libpq before version 16 takes the word for the name of a file, and connects unverified or in
/// plain text if that is missing.
enum SystemAuthorities {
  /// Where Debian and Red Hat keep their CA bundles.
  private static let bundles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"]

  /// Explains a failure of TLS to someone who has not asked for `verify-full`.
  static let explanation = "sslrootcert=system implies sslmode=verify-full; remove it to connect without verification"

  /// Returns the connection parameters that verify the server against the system's CAs, if the connection string, its
  /// service file or the environment asks for them. Blocking.
  ///
  /// The mode is always `verify-full`: anyone can get a certificate from a public CA, so the host name must match too.
  static func parameters(for text: String) -> [(String, String)] {
    guard ConnectionString.effectiveValues(of: text)["sslrootcert"] == "system" else { return [] }
    let mode = ("sslmode", "verify-full")
    guard ClientLibrary.version < 16 else { return [mode] }
    let paths = getenv("SSL_CERT_FILE").map { String(cString: $0) }.flatMap { $0.isEmpty ? nil : [$0] } ?? bundles
    return [mode, ("sslrootcert", paths.first { access($0, F_OK) == 0 } ?? paths[0])]
  }
}
