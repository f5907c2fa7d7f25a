import EventLoop

/// The sender of a request: a client, or a proxy acting for one.
public enum HTTPPeer: Hashable, Sendable, CustomStringConvertible {
  /// A TCP client, or a proxy in front of this node.
  case address(SocketAddress)
  /// A local process that connected over the unix socket, identified by its user ID.
  case user(uid: UInt32)

  /// Whether the sender is on this machine.
  public var isLoopback: Bool {
    switch self {
    case .address(let address): address.isLoopback
    case .user: true
    }
  }

  /// `127.0.0.1:40112`, or `uid 1000`.
  public var description: String {
    switch self {
    case .address(let address): "\(address)"
    case .user(let uid): "uid \(uid)"
    }
  }
}
