/// Where a request comes from, judged by its connection and headers.
///
/// A loopback peer address alone does not prove that a request is local: a remote site's page in a local browser also
/// connects from loopback, and so does a proxy on this machine. The headers tell them apart. A page that reaches this
/// server under its own site's name (DNS rebinding) sends that name in `Host`, and a proxy normally adds its own
/// headers. A local proxy that adds none and sends a loopback name in `Host` is indistinguishable from a local client.
public enum RequestOrigin: Hashable, Sendable {
  /// The peer has a loopback address, `Host` is a loopback name, and there is no proxy header.
  case thisMachine
  /// A proxy forwarded the request.
  /// - Parameter field: the name of the header that reveals the proxy.
  case proxy(field: String)
  /// The request is not provably local: the peer or the host name is not loopback, or the request uses HTTP/1.0, as
  /// proxies such as nginx do by default.
  case elsewhere
}
