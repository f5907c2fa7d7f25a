/// Where a request comes from, as far as it can be told from the connection and the head.
///
/// A page in a browser on this machine cannot choose `Host`, and a proxy in front of the node adds fields of its own
/// unless it was told not to. A proxy that hides itself and says a loopback name in `Host` cannot be told from a client
/// on this machine.
public enum RequestOrigin: Hashable, Sendable {
  /// The peer has a loopback address, `Host` is a loopback name, and there is no proxy header.
  case thisMachine
  /// A proxy forwarded the request.
  /// - Parameter field: the name of the header that reveals the proxy.
  case proxy(field: String)
  /// The request is not provably local: the peer or the host name is not loopback, or it uses HTTP/1.0.
  case elsewhere
}
