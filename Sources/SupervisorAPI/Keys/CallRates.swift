import JSONRPC
import Synchronization

/// A token bucket for each key or caller, so that one client cannot use up a node's capacity. Each call of a batch
/// counts.
final class CallRates<Client: Hashable & Sendable>: Sendable {
  /// A client's tokens as of `time`. The bucket holds one second's worth of calls and refills at a constant rate.
  private struct Allowance {
    var calls: Double
    var time: ContinuousClock.Instant
  }

  private let perSecond: Double
  private let refusal: String
  private let allowances = Mutex<[Client: Allowance]>([:])
  private let now: @Sendable () -> ContinuousClock.Instant

  /// - Parameters:
  ///   - kind: the word for the client in the error message.
  ///   - setting: the setting named in the error message.
  ///   - now: for tests.
  init(
    perSecond: Int, of kind: String, setting: String, now: @escaping @Sendable () -> ContinuousClock.Instant = { .now }
  ) {
    self.perSecond = Double(perSecond)
    refusal = "this \(kind) has made \(perSecond) calls in a second, which is the limit (\(setting))"
    self.now = now
  }

  /// Takes one token from the bucket of each of these distinct clients, or none at all.
  /// - Throws: `unavailable` (-32009), with the time until every bucket has a token, if one is empty.
  func take(from clients: some Collection<Client>) throws(JSONRPCError) {
    let time = now()
    let missingTokens = allowances.withLock { allowances -> Double in
      let fewest = clients.reduce(perSecond) { min($0, tokens(in: allowances[$1], at: time)) }
      guard fewest >= 1 else { return 1 - fewest }
      for client in clients {
        let allowance = allowances[client]
        // Clients choose their names, so the table needs eviction. A bucket idle for a second is full and can go.
        if allowance == nil, allowances.count == allowances.capacity {
          allowances = allowances.filter { time - $0.value.time < .seconds(1) }
          allowances.reserveCapacity(2 * allowances.count)
        }
        allowances[client] = Allowance(calls: tokens(in: allowance, at: time) - 1, time: time)
      }
      return 0
    }
    guard missingTokens > 0 else { return }
    throw .unavailable(refusal, retryAfterMilliseconds: max(1, Int(missingTokens / perSecond * 1000)))
  }

  private func tokens(in allowance: Allowance?, at time: ContinuousClock.Instant) -> Double {
    guard let allowance else { return perSecond }
    return min(perSecond, allowance.calls + max(0, (time - allowance.time) / .seconds(1) * perSecond))
  }
}
