import Supervisor

extension IssuedToken {
  /// A token that is made to last longer than this notice is taken for one that machines join with by themselves.
  private static let noticeMilliseconds: Int64 = 30 * 86_400_000

  /// Reports the last long-lived token from 30 days before its expiry, for as long as it is listed.
  /// - Parameter tokens: those that are not revoked.
  package static func problem(among tokens: some Sequence<IssuedToken>, at now: Timestamp) -> Problem? {
    let lasting = tokens.filter { $0.expiresAt.milliseconds - noticeMilliseconds > $0.createdAt.milliseconds }
    guard let last = lasting.max(by: { $0.expiresAt < $1.expiresAt }),
      last.expiresAt.milliseconds <= now.milliseconds + noticeMilliseconds, now.milliseconds < last.droppedAt
    else { return nil }
    return Problem(
      .joinTokenExpiring, subject: last.id,
      cause: "the last long-lived join token \(last.expiresAt <= now ? "expired" : "expires") at \(last.expiresAt)",
      remedy: "give new machines one from `cluster token create --expires-in 365d`, "
        + "or run `cluster token revoke \(last.id)` if none needs to join")
  }
}
