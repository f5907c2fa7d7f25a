import Glibc
import NodeSettings
import Terminal

/// Notifies systemd when the process runs as a `Type=notify` service (sd_notify(3)).
enum ServiceManager {
  /// Reports readiness, which lets `systemctl start` return and dependent units start.
  /// - Returns: `false` if the message could not be sent; `errno` then holds the reason.
  static func announceReady() -> Bool { notify("READY=1") }

  /// Sets the line that `systemctl status` shows; an empty text removes it.
  static func show(status: String) { _ = notify("STATUS=\(status.printable())") }

  /// The socket of the service manager, if there is one. An "@" in front stands for the zero byte of an abstract address
  /// (unix(7)).
  static var socketPath: String? { processEnvironment()["NOTIFY_SOCKET"] }

  private static func notify(_ message: String) -> Bool {
    guard let path = socketPath else { return true }
    let state = Array(message.utf8)
    var name = Array(path.utf8)
    if name.first == UInt8(ascii: "@") { name[0] = 0 }
    var address = sockaddr_un()
    address.sun_family = sa_family_t(AF_UNIX)
    guard name.count < MemoryLayout.size(ofValue: address.sun_path) else {
      errno = ENAMETOOLONG
      return false
    }
    withUnsafeMutableBytes(of: &address.sun_path) { $0.copyBytes(from: name) }
    let descriptor = socket(AF_UNIX, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), 0)
    guard descriptor >= 0 else { return false }
    let size = socklen_t(MemoryLayout<sockaddr_un>.offset(of: \.sun_path)! + name.count)
    let sent = withUnsafePointer(to: &address) {
      $0.withMemoryRebound(to: sockaddr.self, capacity: 1) {
        sendto(descriptor, state, state.count, Int32(MSG_NOSIGNAL), $0, size)
      }
    }
    let code = errno
    close(descriptor)
    errno = code
    return sent == state.count
  }
}
