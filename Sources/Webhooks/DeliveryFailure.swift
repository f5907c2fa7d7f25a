/// Why a webhook request failed, and what Standard Webhooks asks the sender to do about it.
struct DeliveryFailure: Sendable {
  let reason: String
  /// Whether the receiver wants no more messages.
  private(set) var isGone = false
  private(set) var isRateLimit = false
  private(set) var hasResponse = false
  /// How long to send nothing to the receiver; `nil` unless it is overloaded.
  private(set) var hold: Duration?

  /// A day, so that a mistaken `Retry-After` does not end all deliveries.
  private static let longestHoldSeconds = 86_400

  /// A request that got no response.
  init(reason: String) { self.reason = reason }

  /// Interprets a response; returns `nil` for a success.
  init?(status: Int, retryAfterSeconds: Int) {
    if (200..<300).contains(status) { return nil }
    hasResponse = true
    isRateLimit = status == 429
    if status == 410 {
      reason = "status 410; disabled until the node restarts"
      isGone = true
    } else if retryAfterSeconds > 0 {
      let seconds = min(retryAfterSeconds, Self.longestHoldSeconds)
      reason = "status \(status); retrying after \(seconds) s"
      hold = .seconds(seconds)
    } else {
      reason = "status \(status)"
      if [429, 502, 504].contains(status) { hold = .seconds(1) }
    }
  }
}
