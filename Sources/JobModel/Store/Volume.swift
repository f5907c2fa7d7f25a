import Glibc

/// The space of a file system, in bytes.
package struct Volume: Sendable {
  /// What an unprivileged process can still use.
  package let free: Int
  package let total: Int

  package init(free: Int, total: Int) { (self.free, self.total) = (free, total) }

  /// Measures the file system of a path, which may block. Fails for one that reports no size.
  package init?(at path: String) {
    var status = statvfs()
    guard statvfs(path, &status) == 0, status.f_blocks > 0 else { return nil }
    // Some network file systems report 8 EiB.
    func bytes(_ blocks: UInt) -> Int { Int(min(Double(blocks) * Double(status.f_frsize), 0x1p60)) }
    self.init(free: bytes(status.f_bavail), total: bytes(status.f_blocks))
  }
}

/// Formats a size for people, as in `1.5 GiB`.
package func sizeText(_ bytes: Int) -> String {
  let (shift, unit): (Int, String) = bytes >= 1 << 30 ? (30, "GiB") : bytes >= 1 << 20 ? (20, "MiB") : (10, "KiB")
  let tenths = (Double(bytes) * 10 / Double(1 << shift)).rounded()
  return "\(tenths / 10) \(unit)"
}
