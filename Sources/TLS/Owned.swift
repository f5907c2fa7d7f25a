import COpenSSL

/// Owns an OpenSSL object and frees it on deallocation.
final class Owned: @unchecked Sendable {
  // @unchecked: an object is fully initialized before it is shared and is never changed afterwards; OpenSSL's
  // reference counts are atomic.

  let raw: OpaquePointer
  private let free: @Sendable (OpaquePointer?) -> Void

  /// - Precondition: `raw` is not `nil`, which would mean that OpenSSL ran out of memory.
  init(_ raw: OpaquePointer?, _ free: @escaping @Sendable (OpaquePointer?) -> Void) {
    guard let raw else { preconditionFailure("OpenSSL is out of memory") }
    self.raw = raw
    self.free = free
  }

  deinit { free(raw) }
}

/// Calls `body` with a memory BIO that reads from `bytes`.
func withReader<Result>(of bytes: [UInt8], _ body: (OpaquePointer) -> Result) -> Result {
  bytes.withUnsafeBytes { raw in
    // OpenSSL rejects a null pointer even for no bytes, so an empty array gets a dummy address that is never read.
    let bio = Owned(BIO_new_mem_buf(raw.baseAddress ?? UnsafeRawPointer(bitPattern: 1), Int32(raw.count))) {
      BIO_free($0)
    }
    return withExtendedLifetime(bio) { body(bio.raw) }
  }
}

/// Returns the bytes that `body` writes to a memory BIO.
func bytesWritten(by body: (OpaquePointer) -> Void) -> [UInt8] {
  let bio = Owned(BIO_new(BIO_s_mem())) { BIO_free($0) }
  body(bio.raw)
  var start: UnsafeMutablePointer<CChar>?
  let count = hero_bio_bytes(bio.raw, &start)
  return Array(UnsafeRawBufferPointer(start: start, count: max(0, count)))
}

/// Sanitizes untrusted certificate text for display: one line of printable ASCII, truncated after 300 bytes.
func printableText(_ bytes: [UInt8]) -> String {
  let printable = bytes.prefix(300).map { $0 >= 0x20 && $0 < 0x7F ? $0 : UInt8(ascii: "?") }
  return String(decoding: printable, as: UTF8.self) + (bytes.count > 300 ? "..." : "")
}
