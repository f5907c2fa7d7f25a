import Glibc

/// `sslrootcert=system` for a libpq before version 16, which takes the word for the name of a file.
enum SystemAuthorities {
  /// Where Debian and Red Hat keep their CA bundles.
  private static let bundles = ["/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle.crt"]

  /// Returns the connection parameters that name the system's bundle instead. Blocking.
  ///
  /// Like libpq 16, it does so only for `verify-full`: anyone can get a certificate from a public CA, so the host name
  /// must be checked too.
  static func parameters(for text: String) -> [(String, String)] {
    guard unsupportedMode(in: text) == "verify-full" else { return [] }
    let paths = getenv("SSL_CERT_FILE").map { [String(cString: $0)] } ?? bundles
    return [("sslrootcert", paths.first { access($0, F_OK) == 0 } ?? paths[0])]
  }

  /// Whether the string asks for the system's CAs, and no certificate is checked against them.
  static func areIgnored(by text: String) -> Bool { unsupportedMode(in: text).map { $0 != "verify-full" } ?? false }

  /// Returns the `sslmode` of a string with the keyword that this libpq lacks; `nil` for any other string.
  private static func unsupportedMode(in text: String) -> String? {
    guard ClientLibrary.version < 16, let values = ConnectionString.values(in: text), values["sslrootcert"] == "system",
      access("system", F_OK) != 0
    else { return nil }
    return values["sslmode"] ?? getenv("PGSSLMODE").map { String(cString: $0) } ?? ""
  }
}
