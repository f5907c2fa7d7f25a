import EventLoop

/// Tells a port that is closed from a host that is silent. A firewall may refuse it too; see `Lifelines`.
package enum PortProbe {
  /// How long to give a dead node's guard process to kill its jobs, which takes a few milliseconds.
  package static let guardTime = Duration.milliseconds(200)

  /// Whether the system at an address refuses connections to its port (RFC 9293, section 3.10.7.1: a segment for a port
  /// that is not open is answered by a reset). A timeout proves nothing.
  package static func isRefused(at address: String, on loop: EventLoop) async -> Bool {
    guard let address = try? SocketAddress(parsing: address) else { return false }
    let code = await loop.withTimeout(.seconds(1)) { () -> Int32 in
      do throws(UVError) { try await TCPStream.connect(to: address, on: loop).close() } catch { return error.code }
      return 0
    }
    return code == UVError.connectionRefused
  }
}
