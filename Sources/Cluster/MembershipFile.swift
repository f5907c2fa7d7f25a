import EventLoop
import Glibc
import Gossip
import TLS

/// The members and claims that a node last knew: a header with the cluster's name, the state in wire format, and a
/// SHA-256 of both. All calls block.
struct MembershipFile: Sendable {
  struct Damaged: Error, CustomStringConvertible {
    var description: String { "the file is damaged" }
  }

  let path: String
  private let head: [UInt8]

  init(path: String, cluster: String) {
    self.path = path
    head = Array("hero-supervisor members 1\n".utf8) + cluster.wireBytes
  }

  /// Returns the state and the time since it was last current; `nil` if there is none of this cluster.
  func read() throws -> (state: MembershipState, age: Duration)? {
    guard let file = fopen(path, "re") else {
      if errno == ENOENT { return nil }
      throw UVError(errno: errno, operation: "open")
    }
    defer { fclose(file) }
    var status = stat()
    guard fstat(fileno(file), &status) == 0 else { throw UVError(errno: errno, operation: "stat") }
    var bytes = [UInt8](repeating: 0, count: status.st_size)
    guard fread(&bytes, 1, status.st_size, file) == status.st_size else { throw Damaged() }
    let content = bytes.dropLast(SHA256.digestBytes)
    guard SHA256.digest(content) == Array(bytes.suffix(SHA256.digestBytes)) else { throw Damaged() }
    guard content.starts(with: head) else { return nil }
    let state = try MembershipState(decoding: Array(content.dropFirst(head.count)))
    return (state, .seconds(max(0, time(nil) - status.st_mtim.tv_sec)))
  }

  func write(_ state: MembershipState) throws(UVError) {
    let bytes = head + state.encoded()
    try DurableFile.write(bytes + SHA256.digest(bytes), to: path)
  }
}
