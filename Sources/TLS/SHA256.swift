import COpenSSL

/// SHA-256 (FIPS 180-4).
public enum SHA256 {
  /// The length of every digest.
  public static let digestBytes = 32

  /// Returns the raw 32-byte hash of `bytes`.
  public static func digest(_ bytes: some Collection<UInt8>) -> [UInt8] {
    var digest = [UInt8](repeating: 0, count: digestBytes)
    func hash(_ bytes: UnsafeRawBufferPointer) { hero_sha256(bytes.baseAddress, bytes.count, &digest) }
    bytes.withContiguousStorageIfAvailable { hash(UnsafeRawBufferPointer($0)) } ?? Array(bytes).withUnsafeBytes(hash)
    return digest
  }
}
