import EventLoop
import Glibc

/// Asks the kernel who owns the other end of a TCP connection within this machine (sock_diag(7)), since `SO_PEERCRED`
/// works only for Unix sockets.
enum SocketOwner {
  // From linux/netlink.h, linux/sock_diag.h and linux/inet_diag.h, which Glibc does not export.
  private static let netlinkProtocol: Int32 = 4
  private static let messageType: UInt16 = 20
  private static let requestFlag: UInt16 = 1
  /// `struct nlmsghdr`, followed by `struct inet_diag_req_v2` or `struct inet_diag_msg`.
  private static let headerSize = 16, requestSize = 72, responseSize = 88
  private static let stateOffset = 17, uidOffset = 80, inodeOffset = 84
  /// Established, or half-closed after the request. Without a connection, the kernel describes a listener on that port.
  private static let connectedStates = [TCP_ESTABLISHED, TCP_FIN_WAIT1, TCP_FIN_WAIT2].map { UInt8($0) }

  /// Returns the user of the open socket that connects `client` to `server`; `nil` if there is none, or on failure.
  /// The kernel responds within the request's system call, so this never waits.
  static func uid(of client: SocketAddress, connectedTo server: SocketAddress) -> UInt32? {
    let link = socket(AF_NETLINK, Int32(SOCK_DGRAM.rawValue | SOCK_CLOEXEC.rawValue), netlinkProtocol)
    guard link >= 0 else { return nil }
    defer { close(link) }
    let request = request(client, server)
    var response = [UInt8](repeating: 0, count: responseSize)
    guard send(link, request, request.count, 0) == request.count,
      recv(link, &response, responseSize, Int32(MSG_DONTWAIT)) == responseSize
    else { return nil }
    return response.withUnsafeBytes { bytes in
      // A socket that its process has closed has no inode, and reports uid 0.
      guard bytes.loadUnaligned(fromByteOffset: 4, as: UInt16.self) == messageType,
        connectedStates.contains(bytes[stateOffset]),
        bytes.loadUnaligned(fromByteOffset: inodeOffset, as: UInt32.self) != 0
      else { return nil }
      return bytes.loadUnaligned(fromByteOffset: uidOffset, as: UInt32.self)
    }
  }

  private static func request(_ client: SocketAddress, _ server: SocketAddress) -> [UInt8] {
    let family = client.host.utf8.contains(UInt8(ascii: ":")) ? AF_INET6 : AF_INET
    var bytes: [UInt8] = []
    func append(_ number: some FixedWidthInteger) { withUnsafeBytes(of: number) { bytes += $0 } }
    append(UInt32(requestSize))
    append(messageType)
    append(requestFlag)
    bytes += repeatElement(0, count: headerSize - bytes.count)
    bytes += [UInt8(family), UInt8(IPPROTO_TCP), 0, 0]
    // All states.
    append(UInt32.max)
    for end in [client, server] { append(end.port.bigEndian) }
    for end in [client, server] {
      var address = [UInt8](repeating: 0, count: 16)
      inet_pton(family, end.host, &address)
      bytes += address
    }
    // Any interface, and `INET_DIAG_NOCOOKIE`.
    append(UInt32(0))
    append(UInt64.max)
    return bytes
  }
}
