import COpenSSL

/// Base 64 (RFC 4648, section 4).
public enum Base64 {
  /// Encodes bytes with the standard alphabet, with padding and without line breaks.
  public static func encode(_ bytes: some Sequence<UInt8>) -> String {
    let bytes = Array(bytes)
    // OpenSSL appends a NUL.
    return String(unsafeUninitializedCapacity: (bytes.count + 2) / 3 * 4 + 1) {
      Int(EVP_EncodeBlock($0.baseAddress, bytes, Int32(bytes.count)))
    }
  }

  /// Returns the bytes, or `nil` unless the text has the form that `encode` produces.
  public static func decode(_ text: String) -> [UInt8]? {
    let digits = Array(text.utf8)
    if digits.isEmpty { return [] }
    guard digits.count.isMultiple(of: 4), let count = Int32(exactly: digits.count) else { return nil }
    var bytes = [UInt8](repeating: 0, count: digits.count / 4 * 3)
    guard EVP_DecodeBlock(&bytes, digits, count) >= 0 else { return nil }
    // OpenSSL decodes padding as zeros, wherever it is, and skips surrounding white space.
    bytes.removeLast(digits.suffix(2).count { $0 == UInt8(ascii: "=") })
    return Array(encode(bytes).utf8) == digits ? bytes : nil
  }
}
