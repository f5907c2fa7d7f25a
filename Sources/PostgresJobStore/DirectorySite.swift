/// Tells a data directory from its copies, which have the same identity. It forms the upper half of a node's session ID.
///
/// Processes at one site exclude each other by a file lock, so a lease from this site is that of a dead process.
package struct DirectorySite: Sendable {
  /// The first bits of a prefix. Release 0.2.0 and its predecessors chose all bits at random.
  private static let marker: Int64 = 0x5A7
  private static let hashBits: Int64 = 20

  let prefix: Int64

  /// - Parameter lock: names the directory's lock, and the kernel that enforces it.
  package init(lock: String) {
    // FNV-1a.
    var hash: UInt64 = 14_695_981_039_346_656_037
    for byte in lock.utf8 { hash = (hash ^ UInt64(byte)) &* 1_099_511_628_211 }
    let folded = Int64((hash ^ (hash >> 32)) % (UInt64(1) << Self.hashBits))
    prefix = (Self.marker << Self.hashBits) | folded
  }

  func newSession() -> Int64 { (prefix << 32) | Int64(UInt32.random(in: 0 ... .max)) }

  static func isNamed(by session: Int64) -> Bool { session >> (32 + hashBits) == marker }
}
