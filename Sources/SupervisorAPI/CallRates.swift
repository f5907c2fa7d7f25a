import JSONRPC
import Synchronization

/// A token bucket for each key or caller, so that one client cannot take all of a node. Each call of a batch counts.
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
    refusal = "this \(kind) has made \(perSecond) calls in a second, as many as it may (\(setting))"
    self.now = now
  }

  /// Takes one token from the client's bucket.
  /// - Throws: -32009, with the time until the next token, if the bucket is empty.
  func take(_ key: Client) throws(JSONRPCError) {
    let time = now()
    let missing = allowances.withLock { allowances -> Double in
      // Clients choose their names, so the table needs eviction. A bucket idle for a second is full and can be dropped.
      if allowances[key] == nil, allowances.count == allowances.capacity {
        allowances = allowances.filter { time - $0.value.time < .seconds(1) }
        allowances.reserveCapacity(2 * allowances.count)
      }
      var allowance = allowances[key] ?? Allowance(calls: perSecond, time: time)
      let back = allowance.time.duration(to: time) / .seconds(1) * perSecond
      allowance = Allowance(calls: min(perSecond, allowance.calls + max(0, back)), time: time)
      defer { allowances[key] = allowance }
      guard allowance.calls >= 1 else { return 1 - allowance.calls }
      allowance.calls -= 1
      return 0
    }
    guard missing > 0 else { return }
    throw .unavailable(refusal, retryAfterMilliseconds: max(1, Int(missing / perSecond * 1000)))
  }
}
