import COpenSSL

/// The contents of this thread's OpenSSL error queue, oldest first. The first entry is usually the cause.
///
/// Empty the queue before (`clear`) and after (`take`) each call that may fail. Otherwise a leftover
/// error would be attributed to the next call, perhaps on another connection (SSL_get_error(3)).
struct OpenSSLErrors {
  private let codes: [UInt]

  static func clear() { ERR_clear_error() }

  static func take() -> OpenSSLErrors {
    var codes: [UInt] = []
    while case let code = ERR_get_error(), code != 0 { codes.append(code) }
    return OpenSSLErrors(codes: codes)
  }

  /// The reasons that libssl gave.
  var reasons: [Int32] { codes.filter { ERR_GET_LIB($0) == ERR_LIB_SSL }.map { ERR_GET_REASON($0) } }

  func contains(_ library: Int32, _ reason: Int32) -> Bool {
    codes.contains { ERR_GET_LIB($0) == library && ERR_GET_REASON($0) == reason }
  }

  /// OpenSSL's message for the first error.
  var text: String {
    guard let code = codes.first else { return "no reason given" }
    return ERR_reason_error_string(code).map { String(cString: $0) } ?? "error \(String(code, radix: 16))"
  }
}
