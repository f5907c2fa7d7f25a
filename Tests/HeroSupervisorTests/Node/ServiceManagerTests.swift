import EventLoop
import Glibc
import TLSFixtures
import TestKit
import Testing

/// What systemd is told, by a socket of the test's own in the place of its.
@Suite("The service manager", .timeLimit(.minutes(5)))
struct ServiceManagerTests {
  @Test("is told that the node is ready when it serves the API, and not before", arguments: [false, true])
  func ready(isAbstract: Bool) async throws {
    let directory = TemporaryDirectory()
    let path = isAbstract ? "@hero-notify-\(getpid())" : "\(directory.path)/notify"
    let manager = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    defer { close(manager) }
    try #require(bind(manager, to: path))
    let loop = try EventLoop()
    loop.start()
    defer { Task { await loop.stop() } }
    try await Task(executorPreference: loop) {
      let data = "\(directory.path)/data"
      let node = try NodeProcess(directory: data, arguments: [], environment: ["NOTIFY_SOCKET=\(path)"], on: loop)
      var message = [UInt8](repeating: 0, count: 100)
      var size = -1
      let isTold = await eventually {
        size = recv(manager, &message, message.count, Int32(MSG_DONTWAIT))
        return size >= 0
      }
      // At once, without another look whether it is.
      let list = try await CommandLineTool.run("runner", "list", environment: ["HERO_DATA_DIR": data])
      kill(node.pid, SIGTERM)
      _ = await node.exit()
      #expect(isTold && list.status == 0, "\(list), \(node.log)")
      #expect(String(decoding: message.prefix(max(0, size)), as: UTF8.self) == "READY=1")
    }.value
  }

  /// - Parameter path: as in `NOTIFY_SOCKET`.
  private func bind(_ descriptor: Int32, to path: String) -> Bool {
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    var name = Array(path.utf8)
    if name.first == UInt8(ascii: "@") { name[0] = 0 }
    guard name.count <= 107 else { return false }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
    let size = socklen_t(MemoryLayout<sa_family_t>.size + name.count)
    return withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) { Glibc.bind(descriptor, $0, size) == 0 }
    }
  }
}
