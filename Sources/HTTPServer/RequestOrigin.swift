/// Where a request comes from, judged by its connection and headers.
///
/// A web page cannot choose `Host`, and a proxy normally adds its own headers. A local proxy that adds none and sends
/// a loopback name in `Host` is indistinguishable from a local client.
public enum RequestOrigin: Hashable, Sendable {
  /// The peer has a loopback address, `Host` is a loopback name, and there is no proxy header.
  case thisMachine
  /// A proxy forwarded the request.
  /// - Parameter field: the name of the header that reveals the proxy.
  case proxy(field: String)
  /// The request is not provably local: the peer or the host name is not loopback, or it uses HTTP/1.0.
  case elsewhere
}
