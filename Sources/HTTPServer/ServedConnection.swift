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
}

// Synchronous entry points for the server, which runs on the same loop.
extension ServedConnection {
  nonisolated var countersOnLoop: ConnectionCounters { assumeIsolated { $0.counters } }
  nonisolated func drainOnLoop() { assumeIsolated { $0.drain() } }
  nonisolated func abortOnLoop() { assumeIsolated { $0.abort() } }
  nonisolated func sweepOnLoop(now: UInt64) { assumeIsolated { $0.sweep(now: now) } }
}
