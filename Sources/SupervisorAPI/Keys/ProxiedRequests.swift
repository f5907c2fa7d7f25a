import EventLoop
import Logging
import Synchronization

/// Counts the keyless requests that a local-only node rejected because they came through a proxy.
///
/// Logs at most one line a minute: the operator can find the cause, but unauthenticated clients cannot flood the log.
final class ProxiedRequests: Sendable {
  private struct State {
    var count = 0
    var logThrottle = LogThrottle(interval: .seconds(60))
  }

  private let state = Mutex(State())
  private let logger: Logger

  init(logger: Logger) { self.logger = logger }

  var count: Int { state.withLock { $0.count } }

  /// Counts a rejected request, and logs it unless another was logged within the last minute.
  /// - Parameter field: the header that revealed the proxy.
  func refused(_ call: APICall, field: String) {
    let omitted: Int? = state.withLock { state in
      state.count += 1
      return state.logThrottle.admit()
    }
    guard let omitted else { return }
    logger.warning(
      "refused a request that came through a proxy: without a configured key this node serves its own machine only",
      metadata: ["field": "\(field)", "client": "\(call.client)", "omitted": "\(omitted)"])
  }
}
