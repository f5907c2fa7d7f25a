/// The request methods that this server distinguishes (RFC 9110 §9).
public enum HTTPMethod: Sendable, Hashable {
  case get, head, post, options
  /// A valid but unsupported method. The server responds with 405 without calling the handler.
  case other(String)
}
