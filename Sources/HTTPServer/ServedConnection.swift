/// A connection as its server sees it, whether it speaks HTTP or WebSocket.
protocol ServedConnection: Actor {
  nonisolated var peer: HTTPPeer { get }
  var counters: ConnectionCounters { get }

  /// Finishes the requests in flight, then closes.
  func drain()
  /// Resets the connection.
  func abort()
  /// Handles expired timeouts.
  func sweep(now: UInt64)
  /// Returns the loop time until which this connection needs no sweep, unless it calls `HTTPServer.resumeSweeping`.
  func rest() -> UInt64
}

// Synchronous entry points for the server, which runs on the same loop.
extension ServedConnection {
  nonisolated var countersOnLoop: ConnectionCounters { assumeIsolated { $0.counters } }
  nonisolated func drainOnLoop() { assumeIsolated { $0.drain() } }
  nonisolated func abortOnLoop() { assumeIsolated { $0.abort() } }
  /// - Returns: as `rest`.
  nonisolated func sweepOnLoop(now: UInt64) -> UInt64 {
    assumeIsolated {
      $0.sweep(now: now)
      return $0.rest()
    }
  }
}
