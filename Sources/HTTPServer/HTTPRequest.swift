import EventLoop

/// A complete request, including its body.
///
/// It is a class because a request passes through many functions, and copying all its fields each time would cost more
/// than most of those functions do.
public final class HTTPRequest: Sendable {
  /// The method. The server passes only GET, HEAD and POST to its handler.
  public let method: HTTPMethod
  /// The request target as it was sent (RFC 9112 §3.2), such as `/rpc?trace=1`.
  public let target: String
  /// The header fields as received, without trailers.
  public let headers: HTTPHeaders
  /// The body, with any chunked encoding removed.
  public let body: [UInt8]
  /// The other end of the connection: the client or a proxy.
  public let peer: HTTPPeer
  /// The original sender, for logs: the peer, or the client that a trusted proxy reports.
  public let client: HTTPPeer
  /// Whether the request appears to be local, proxied or remote.
  public let origin: RequestOrigin
  /// The budget share in which the handler reserves memory before building its response. The server releases it once
  /// the response is sent. `nil` outside a server.
  public let capacity: BudgetShare?
  /// Reports when the client closes or half-closes its connection; `nil` outside a server.
  package let hangUp: HangUp?
  /// The local user who owns the connection; `nil` outside a server.
  package let user: PeerUser?

  /// Creates a request; `client` defaults to `peer`.
  public convenience init(
    method: HTTPMethod, target: String, headers: HTTPHeaders = HTTPHeaders(), body: [UInt8] = [], peer: HTTPPeer,
    client: HTTPPeer? = nil, origin: RequestOrigin = .elsewhere, capacity: BudgetShare? = nil
  ) {
    self.init(
      method: method, target: target, headers: headers, body: body, peer: peer, client: client, origin: origin,
      capacity: capacity, hangUp: nil, user: nil)
  }

  init(
    method: HTTPMethod, target: String, headers: HTTPHeaders, body: [UInt8], peer: HTTPPeer, client: HTTPPeer?,
    origin: RequestOrigin, capacity: BudgetShare?, hangUp: HangUp?, user: PeerUser?
  ) {
    self.user = user
    self.hangUp = hangUp
    self.method = method
    self.target = target
    self.headers = headers
    self.body = body
    self.peer = peer
    self.client = client ?? peer
    self.origin = origin
    self.capacity = capacity
  }

  /// The target without scheme, authority and query; not percent-decoded.
  public var path: String {
    let start = pathStart
    guard let mark = target.utf8[start...].firstIndex(of: .questionMark) else {
      return start == target.startIndex ? target : String(target[start...])
    }
    return String(target[start..<mark])
  }

  /// The start of the path: the start of the target, except in the absolute form (`http://node:8082/rpc`).
  private var pathStart: String.Index {
    let bytes = target.utf8
    guard bytes.first != .slash, let colon = bytes.firstIndex(of: .colon) else { return target.startIndex }
    // Skip "://".
    let authority = bytes.index(colon, offsetBy: 3, limitedBy: bytes.endIndex) ?? bytes.endIndex
    return bytes[authority...].firstIndex { $0 == .slash || $0 == .questionMark } ?? bytes.endIndex
  }
}
