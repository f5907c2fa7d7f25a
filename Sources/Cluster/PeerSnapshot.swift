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

  /// Reads what it can of the snapshot, since peers and seeds supply the rest.
  /// - Parameter report: receives why an existing file could not be read whole.
  init(reading path: String, report: (String) -> Void = { _ in }) {
    guard let file = fopen(path, "re") else {
      if errno != ENOENT { report(UVError(errno: errno, operation: "open").message) }
      return
    }
    defer { fclose(file) }
    var lineCount = 0
    defer { if lineCount != peers.count + 1 { report("the file is damaged") } }
    var line: UnsafeMutablePointer<CChar>?
    var capacity = 0
    defer { free(line) }
    while getline(&line, &capacity, file) > 0, let line {
      lineCount += 1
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
