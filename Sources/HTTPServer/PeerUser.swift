import EventLoop

/// The local user at the other end of a connection. It is looked up once, when first needed. Use it on the loop.
package final class PeerUser: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  /// Set until the lookup.
  private var stream: TCPStream?
  private var found: UInt32?

  init(_ peer: HTTPPeer, on stream: any DuplexStream) {
    if case .user(let uid) = peer { found = uid } else if peer.isLoopback { self.stream = stream as? TCPStream }
  }

  /// `nil` if the peer is on another machine, uses TLS, has closed its socket, or cannot be looked up.
  package var uid: UInt32? {
    guard let stream else { return found }
    self.stream = nil
    guard let client = stream.peerAddress, let server = stream.localAddress else { return nil }
    let owner = SocketOwner.uid(of: client, connectedTo: server)
    // After a reset, the same addresses may belong to another user's connection.
    if stream.peerAddress != nil { found = owner }
    return found
  }
}
