import EventLoop

/// Produces the response to a request. It runs on the connection's event loop and must not block it.
public typealias HTTPHandler = nonisolated(nonsending) @Sendable (HTTPRequest) async -> HTTPResponse

/// The server's limits and policies. The defaults are safe for a node that untrusted clients can reach.
public struct HTTPServerConfiguration: Sendable {
  /// The maximum size of a decoded body; a larger one gets 413.
  public var maxRequestBytes = 10 * 1024 * 1024
  /// The maximum size of the request line and headers combined, and of trailers; exceeding it gets 431.
  public var maxHeaderBytes = 32 * 1024
  /// The maximum size of the request target; a longer one gets 414.
  public var maxTargetBytes = 8 * 1024
  /// The maximum number of open TCP connections; further ones get 503 and are closed.
  public var maxConnections = 10_000
  /// How many rejected connections may be receiving their error response at once; further ones are reset.
  public var maxRejections: Int { min(256, max(1, maxConnections / 8)) }
  /// The size of each of two memory budgets: one for the requests in flight, and one for the responses. All connections
  /// share them, and a request or response that does not fit gets 503.
  public var maxBufferedBytes = 256 * 1024 * 1024
  /// The part of each budget that all unauthenticated clients share. The default is one maximum-size request plus 6
  /// MiB.
  public var maxUnauthenticatedBytes = 16 * 1024 * 1024
  /// The memory budget for TLS handshakes in progress, all of which are unauthenticated. When it is full, the oldest is
  /// dropped, since legitimate handshakes take milliseconds.
  public var maxHandshakeBytes = 128 * 1024 * 1024
  /// How many bytes of requests, and of responses, a connection may buffer outside the budgets. Small messages, the
  /// vast majority, thus skip accounting and succeed even when a budget is exhausted.
  public var uncountedBytes = 4 * 1024
  /// The largest body that reaches the handler without a valid key in the headers or the approval of `keyJudge`.
  public var unauthenticatedRequestBytes = 64 * 1024
  /// Distinguishes authenticated from unauthenticated clients; `nil` treats all clients as authenticated.
  public var keyJudge: (any KeyJudge)?
  /// Returns whether slow calls are making progress. With `nil`, the header `Hero-Progress` has no effect.
  package var makesProgress: (@Sendable () async -> Bool)?
  /// How long a connection may be idle between requests before it is closed, and how long a peer may leave a response
  /// unread.
  public var idleTimeout: Duration = .seconds(60)
  /// The time allowed from the first to the last byte of a request head (408 if exceeded), and for a TLS handshake.
  public var headerTimeout: Duration = .seconds(10)
  /// The time allowed for a body, plus one second per `minimumBodyBytesPerSecond` received (408 if exceeded).
  public var bodyTimeout: Duration = .seconds(30)
  /// The minimum rate at which a client must send a body or read a response. By default, 10 MiB may take about eleven
  /// and a half minutes.
  public var minimumBodyBytesPerSecond = 16 * 1024
  /// The minimum rate for unauthenticated bodies above `unauthenticatedRequestBytes`, to protect the shared budget.
  public var minimumUnauthenticatedBytesPerSecond = 64 * 1024
  /// How long a handler may run after its client half-closes, before it is cancelled. A disconnected client looks the
  /// same as a half-closed one, and its handler might otherwise wait for hours.
  public var halfCloseGrace: Duration = .seconds(1)
  /// How long the server keeps reading after its last response. Closing a socket with unread input sends a TCP reset,
  /// which could discard that response before the client has read it.
  public var lingerTimeout: Duration = .seconds(2)
  /// How much input from a rejected client is read and dropped: the largest request, plus its head and TLS framing.
  /// Many clients read nothing until they have sent everything. If the server closed earlier, they would report a
  /// connection reset instead of the server's error response.
  var maxDiscardedBytes: Int { maxRequestBytes + 1024 * 1024 }
  /// The `Host` names to serve (`HostAuthority`), with or without a port; `*` allows all.
  ///
  /// Loopback names (`localhost`, `127.0.0.0/8`, `[::1]`) are always allowed. An empty list allows only those on a
  /// loopback listener, and all names on any other. Other names get 403, which prevents DNS rebinding.
  public var allowedHosts: [String] = []
  /// Proxies whose `X-Forwarded-For` is trusted. A request with that header never counts as local, whoever sent it.
  public var trustedProxies: [AddressRange] = []
  /// Origins that a browser may call from: exact (`https://ops.example`), or `*`. Empty: none (no CORS fields at all).
  public var corsOrigins: [String] = []
  /// Chooses the session for a WebSocket upgrade request; called on the loop. If it is unset or returns `nil`, the
  /// request is served as ordinary HTTP.
  public var webSockets: (@Sendable (HTTPRequest) -> WebSocketAdmission?)?
  /// How long a WebSocket client may be silent before it is pinged. After twice this time it is disconnected.
  public var pingInterval: Duration = .seconds(30)
  /// How long a WebSocket client may stop reading before it is disconnected. Keep it below the TCP timeout
  /// (`TCPStream.acknowledgementTimeout`), so that the client can still receive the close reason.
  public var unreadTimeout: Duration = .seconds(20)
  /// Builds the body of the server's own error responses. If it is unset or returns `nil`, they are plain text.
  public var errorBody: (@Sendable (_ status: Int, _ reason: String) -> (contentType: String, bytes: [UInt8])?)?

  /// Creates the default configuration.
  public init() {}
}
