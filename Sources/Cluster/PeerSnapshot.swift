import EventLoop
import Glibc
import Gossip

/// The state that lets a restarted node rejoin without a seed: its incarnation and its peers' addresses. It is a text
/// file in the data directory:
///
///     incarnation 7
///     peer 10.0.0.2:7946
struct PeerSnapshot: Hashable, Sendable {
  var incarnation = Incarnation(0)
  var peers: [MemberAddress] = []

  init() {}

  /// Reads the snapshot. Ignores a missing file and damaged lines, since peers and seeds supply the rest.
  init(reading path: String) {
    guard let file = fopen(path, "re") else { return }
    defer { fclose(file) }
    var line: UnsafeMutablePointer<CChar>?
    var capacity = 0
    defer { free(line) }
    while getline(&line, &capacity, file) > 0, let line {
      let words = String(cString: line).split(whereSeparator: \.isWhitespace)
      guard words.count == 2 else { continue }
      switch words[0] {
      // Discard a value that leaves too little headroom for increments.
      case "incarnation": incarnation = Incarnation(UInt64(words[1]).flatMap { $0 < .max / 4 ? $0 : nil } ?? 0)
      case "peer" where (try? SocketAddress(parsing: String(words[1]))) != nil:
        peers.append(MemberAddress(String(words[1])))
      default: continue
      }
    }
  }

  /// Replaces the file atomically. Blocking.
  func write(to path: String) throws(UVError) {
    let text = "incarnation \(incarnation.rawValue)\n" + peers.map { "peer \($0)\n" }.joined()
    try DurableFile.write(Array(text.utf8), to: path)
  }
}
