/// A connection in the protocol that it speaks at present. All calls are made on the loop.
enum ServedConnection {
  case http(HTTPConnection)
  case webSocket(WebSocketConnection)

  var id: ObjectIdentifier {
    switch self {
    case .http(let connection): ObjectIdentifier(connection)
    case .webSocket(let connection): ObjectIdentifier(connection)
    }
  }

  var peer: HTTPPeer {
    switch self {
    case .http(let connection): connection.peer
    case .webSocket(let connection): connection.peer
    }
  }

  var isWebSocket: Bool { if case .webSocket = self { true } else { false } }

  var counters: ConnectionCounters {
    switch self {
    case .http(let connection): connection.assumeIsolated { $0.counters }
    case .webSocket(let connection): connection.assumeIsolated { $0.counters }
    }
  }

  /// Finishes the requests in flight, then closes.
  func drain() {
    switch self {
    case .http(let connection): connection.assumeIsolated { $0.drain() }
    case .webSocket(let connection): connection.assumeIsolated { $0.drain() }
    }
  }

  /// Resets the connection.
  func abort() {
    switch self {
    case .http(let connection): connection.assumeIsolated { $0.abort() }
    case .webSocket(let connection): connection.assumeIsolated { $0.abort() }
    }
  }

  /// Handles expired timeouts.
  func sweep(now: UInt64) {
    switch self {
    case .http(let connection): connection.assumeIsolated { $0.sweep(now: now) }
    case .webSocket(let connection): connection.assumeIsolated { $0.sweep(now: now) }
    }
  }
}
