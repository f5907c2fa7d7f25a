import EventLoop
import ExactText
import HTTPServer
import JSONRPC
import TLS

/// Serves JSON-RPC over WebSocket. Each message is handled like the body of a POST, concurrently with the others.
public struct RPCWebSockets: Sendable {
  let loop: EventLoop
  let dispatcher: Dispatcher<APICall>
  let authenticator: Authenticator
  let keys: RequestKeys
  let parsing: SerialWork
  private let members: @Sendable () -> [MemberSite]

  /// Creates the service that all connections share.
  /// - Parameters:
  ///   - loop: the HTTP server's event loop.
  ///   - dispatcher: the dispatcher that also serves HTTP.
  ///   - keys: authenticates large messages whose sender has not presented a key yet.
  ///   - parsing: scans and parses large messages off the loop.
  ///   - members: returns the members whose dashboards may fail over to this node.
  public init(
    loop: EventLoop, dispatcher: Dispatcher<APICall>, authenticator: Authenticator, keys: RequestKeys,
    parsing: SerialWork,
    members: @escaping @Sendable () -> [MemberSite] = { [] }
  ) {
    self.members = members
    self.loop = loop
    self.dispatcher = dispatcher
    self.authenticator = authenticator
    self.keys = keys
    self.parsing = parsing
  }

  /// Accepts a WebSocket upgrade at `/`, `/rpc` or `/ws`, and returns `nil` for other paths. Pass it to
  /// `HTTPServerConfiguration.webSockets`.
  public func admission(of request: HTTPRequest) -> WebSocketAdmission? {
    guard ["/", "/rpc", "/ws"].contains(ExactText(request.path)) else { return nil }
    let offers = SubprotocolOffers(request.headers)
    let bearer = HTTPEndpoint.bearer(request.headers) ?? offers.key
    let hasValidKey = bearer.map(authenticator.isValidKey) ?? false
    // Browsers never attach a key automatically, so a request with a valid key is not a cross-site forgery.
    // It may therefore come from another member's dashboard: `hosts` lists the extra hosts accepted in `Origin`.
    return WebSocketAdmission(
      subprotocol: offers.hasRPC ? SubprotocolOffers.rpc : nil, hasValidKey: hasValidKey,
      hosts: hasValidKey && request.headers["origin"] != nil ? members().map(\.host) : []
    ) { connection in
      await RPCSession(self, connection, opening: request, bearer: bearer).run()
    }
  }
}

/// The offers in `Sec-WebSocket-Protocol`. A browser cannot set `Authorization` on a WebSocket, so it sends the key as
/// a subprotocol, which the response never echoes: `hero.jsonrpc, hero.key.BASE64URL`.
struct SubprotocolOffers {
  static let rpc = "hero.jsonrpc"
  private static let keyPrefix = "hero.key."

  private(set) var hasRPC = false
  /// The offered key. Empty if it cannot be decoded, so that it counts as invalid rather than absent.
  private(set) var key: String?

  init(_ headers: HTTPHeaders) {
    for value in headers.values("sec-websocket-protocol") {
      for element in value.utf8.split(separator: UInt8(ascii: ",")) {
        // Drop spaces and tabs.
        let name = element.filter { $0 != 0x20 && $0 != 0x09 }
        if name.elementsEqual(Self.rpc.utf8) { hasRPC = true }
        if name.starts(with: Self.keyPrefix.utf8) {
          key = Self.text(base64URL: name.dropFirst(Self.keyPrefix.utf8.count)) ?? ""
        }
      }
    }
  }

  /// Reads base64url without padding (RFC 4648, section 5).
  static func text(base64URL: some Collection<UInt8>) -> String? {
    let alphabet: [UInt8: UInt8] = [UInt8(ascii: "-"): UInt8(ascii: "+"), UInt8(ascii: "_"): UInt8(ascii: "/")]
    guard !base64URL.contains(where: "+/=".utf8.contains) else { return nil }
    let digits = String(decoding: base64URL.map { alphabet[$0] ?? $0 }, as: UTF8.self)
    let padding = String(repeating: "=", count: (4 - digits.utf8.count % 4) % 4)
    return Base64.decode(digits + padding).flatMap { String(validating: $0, as: UTF8.self) }
  }
}
