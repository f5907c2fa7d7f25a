import Supervisor

/// Why a webhook request failed, and what Standard Webhooks or SMTP asks the sender to do about it.
struct DeliveryFailure: Sendable {
  let reason: String
  /// Whether the receiver wants no more messages.
  private(set) var isGone = false
  private(set) var isRateLimit = false
  private(set) var hasResponse = false
  /// Whether a mail server has refused for good. Only a change of its settings can help.
  private(set) var isPermanent = false
  /// Whether another node should try immediately: a receiver may be open to some addresses only.
  private(set) var passesToNextNode = true
  /// How long to send nothing to the receiver; `nil` unless it is overloaded or has refused the login.
  private(set) var hold: Duration?

  /// A day, so that a mistaken `Retry-After` does not end all deliveries.
  private static let longestHoldSeconds = 86_400
  static let pauseAfterPermanent = Duration.seconds(900)

  /// A request that got no response.
  init(reason: String) { self.reason = reason }

  /// Interprets a response; returns `nil` for a success.
  init?(_ response: WebhookResponse, isMail: Bool) {
    let (status, retryAfterSeconds) = (response.status, response.retryAfterSeconds)
    if (200..<300).contains(status) { return nil }
    hasResponse = status != 0
    if isMail || status == 0 {
      reason = response.error
      isPermanent = status >= 500
      // Servers lock an account, or ban an address, after a few failed logins (RFC 4954 has the codes).
      if [534, 535, 538].contains(status) { hold = Self.pauseAfterPermanent }
      passesToNextNode = status == 0 || isPermanent && hold == nil
      return
    }
    passesToNextNode = status == 403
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
