import Glibc

/// Blocking file writes that continue after a partial write(2).
public enum WholeWrite {
  /// Writes all of `bytes`.
  /// - Throws: the error of write(2), labelled with `operation`. Some of the bytes may have been written.
  public static func write(_ bytes: [UInt8], to descriptor: Int32, _ operation: String) throws(UVError) {
    var rest = bytes[...]
    while !rest.isEmpty {
      let count = rest.withUnsafeBytes { Glibc.write(descriptor, $0.baseAddress, $0.count) }
      guard count > 0 else { throw UVError(errno: errno, operation: operation) }
      rest = rest.dropFirst(count)
    }
  }
}
