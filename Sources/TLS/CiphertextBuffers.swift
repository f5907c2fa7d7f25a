import COpenSSL

/// The ciphertext buffers that OpenSSL reads and writes in place of a socket.
///
/// Input is borrowed for the duration of one call. Unlike OpenSSL's memory BIO, this does not buffer input that is
/// consumed immediately, and keeps at most a small output buffer while idle.
final class CiphertextBuffers {
  /// The unread part of the borrowed input; valid only while `lend` runs.
  private var lent = UnsafeRawBufferPointer(start: nil, count: 0)
  /// Input left unread because the reader paused, or that a handshake reads on another thread.
  private var kept: [UInt8] = []
  private var keptReadOffset = 0
  /// Ciphertext waiting to be sent.
  private var output: [UInt8] = []

  /// The size of the buffer of unread input.
  var keptBytes: Int { kept.count }

  /// Whether all input has been read.
  var isEmpty: Bool { lent.isEmpty && keptReadOffset == kept.count }

  /// Makes the BIO (OpenSSL's I/O stream) of one connection, which must not outlive this object.
  func makeBIO() -> OpaquePointer {
    guard let bio = BIO_new(Self.method) else { preconditionFailure("OpenSSL is out of memory") }
    BIO_set_data(bio, Unmanaged.passUnretained(self).toOpaque())
    BIO_set_init(bio, 1)
    return bio
  }

  /// Lets OpenSSL read bytes during `body`, and keeps those that it leaves.
  func lend(_ bytes: UnsafeRawBufferPointer, during body: () -> Void) {
    if isEmpty { lent = bytes } else { keep(bytes) }
    body()
    if !lent.isEmpty {
      kept = Array(lent)
      keptReadOffset = 0
      lent = UnsafeRawBufferPointer(start: nil, count: 0)
    }
  }

  /// Copies input for OpenSSL to read later.
  func keep(_ bytes: UnsafeRawBufferPointer) { kept += bytes }

  /// Passes the pending output to `write`.
  /// - Returns: the number of bytes passed.
  func send(_ write: ([UInt8]) -> Void) -> Int {
    let count = output.count
    guard count > 0 else { return 0 }
    write(output)
    // Keep a small buffer for reuse. If `write` has retained the array, copy-on-write gives `output` new storage.
    output.removeAll(keepingCapacity: output.capacity <= Self.maximumIdleOutputCapacity)
    return count
  }

  private static let maximumIdleOutputCapacity = 4096

  /// Reserves output capacity for `count` plaintext bytes. Each 16 KiB record adds 22 bytes (RFC 8446, section 5.2), or
  /// a few more in TLS 1.2; 40 covers both.
  func reserve(for count: Int) { output.reserveCapacity(output.count + count + (count / 16_384 + 1) * 40) }

  // MARK: BIO callbacks

  // Safe to share: the method table is filled once and never written again.
  nonisolated(unsafe) private static let method: OpaquePointer = {
    guard let method = BIO_meth_new(BIO_get_new_index() | Int32(BIO_TYPE_SOURCE_SINK), "ciphertext buffers") else {
      preconditionFailure("OpenSSL is out of memory")
    }
    BIO_meth_set_read_ex(method) { bio, target, capacity, count in
      count!.pointee = CiphertextBuffers.of(bio).read(
        into: UnsafeMutableRawBufferPointer(start: target, count: capacity))
      BIO_clear_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
      if count!.pointee > 0 { return 1 }
      BIO_set_flags(bio, BIO_FLAGS_READ | BIO_FLAGS_SHOULD_RETRY)
      return 0
    }
    BIO_meth_set_write_ex(method) { bio, bytes, size, count in
      CiphertextBuffers.of(bio).output += UnsafeRawBufferPointer(start: bytes, count: size)
      count!.pointee = size
      return 1
    }
    // libssl requires flush to succeed; no other control command is supported.
    BIO_meth_set_ctrl(method) { _, command, _, _ in command == BIO_CTRL_FLUSH ? 1 : 0 }
    return method
  }()

  private static func of(_ bio: OpaquePointer?) -> CiphertextBuffers {
    Unmanaged<CiphertextBuffers>.fromOpaque(BIO_get_data(bio)!).takeUnretainedValue()
  }

  private func read(into target: UnsafeMutableRawBufferPointer) -> Int {
    if keptReadOffset < kept.count {
      let count = min(target.count, kept.count - keptReadOffset)
      kept.withUnsafeBytes {
        target.copyMemory(from: UnsafeRawBufferPointer(rebasing: $0[keptReadOffset..<keptReadOffset + count]))
      }
      keptReadOffset += count
      if keptReadOffset == kept.count {
        kept = []
        keptReadOffset = 0
      }
      return count
    }
    let count = min(target.count, lent.count)
    guard count > 0 else { return 0 }
    target.copyMemory(from: UnsafeRawBufferPointer(rebasing: lent[..<count]))
    lent = UnsafeRawBufferPointer(rebasing: lent[count...])
    return count
  }
}
