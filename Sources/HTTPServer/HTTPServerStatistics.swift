/// A server's counters since its creation.
public struct HTTPServerStatistics: Sendable {
  /// Connections open now.
  public var open = 0
  /// How many of the open connections are WebSockets.
  public var webSockets = 0
  /// WebSocket connections that were closed because their clients did not read.
  public var unreadWebSockets: UInt64 = 0
  /// Connections accepted, refused ones included.
  public var accepted: UInt64 = 0
  /// Requests that reached the handler, and messages of WebSockets.
  public var requests: UInt64 = 0
  /// Requests that the server itself rejected, by status code.
  public var refused: [Int: UInt64] = [:]
  /// Bytes received from clients, excluding TLS overhead.
  public var bytesIn: UInt64 = 0
  /// Bytes written to clients, excluding TLS overhead.
  public var bytesOut: UInt64 = 0
  /// Requests whose handler was cancelled because its client had closed the connection.
  public var abandoned: UInt64 = 0
  /// Streamed responses that were aborted because a chunk could not be produced or did not fit the budget.
  public var cutOff: UInt64 = 0
  /// Bytes held for requests under way.
  public var requestBudget = ByteBudget(limit: 0, unauthenticatedLimit: 0)
  /// Bytes held for responses in flight.
  public var answerBudget = ByteBudget(limit: 0, unauthenticatedLimit: 0)
  /// Bytes held for TLS handshakes under way.
  public var handshakeBudget = ByteBudget(limit: 0, unauthenticatedLimit: 0)
  /// The handshake outcomes of all HTTPS listeners.
  public var handshakes = TLSHandshakeStatistics()
}

/// The outcomes of a server's TLS handshakes since it was created.
public struct TLSHandshakeStatistics: Sendable {
  /// Successful handshakes, including resumed ones.
  public var completed: UInt64 = 0
  /// Successful handshakes that resumed an earlier session.
  public var resumed: UInt64 = 0
  /// Failed handshakes by `TLSError.label`, or under `no_room` if a limit was reached.
  public var failed: [String: UInt64] = [:]
}

/// Per-connection counters. The server sums them on demand, so that no request touches shared state.
struct ConnectionCounters: Sendable {
  var requests: UInt64 = 0
  var bytesIn: UInt64 = 0
  var bytesOut: UInt64 = 0
  /// Requests whose handler was cancelled because the client had closed the connection.
  var abandoned: UInt64 = 0
  /// Streamed responses that were aborted.
  var cutOff: UInt64 = 0
  /// 1 for a WebSocket that was closed because its client did not read.
  var unread: UInt64 = 0
}
