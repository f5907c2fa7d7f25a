import Synchronization

/// Limits the total size of a batch's responses.
///
/// Without it, a short batch of a thousand calls could produce a thousand times `max_response_bytes`. Errors are not
/// counted: they are small, and every id must get a response.
final class BatchBudget: Sendable {
  /// The limit for all responses together.
  private let bytes: Int
  private let taken = Mutex(0)

  init(bytes: Int) { self.bytes = bytes }

  /// The bytes used so far.
  var spent: Int { taken.withLock { $0 } }

  /// The bytes that remain.
  var remaining: Int { max(0, bytes - spent) }

  /// Reserves bytes for one response.
  /// - Returns: whether it fits; if not, nothing has changed.
  func take(_ more: Int) -> Bool {
    taken.withLock { taken in
      guard more <= bytes - taken else { return false }
      taken += more
      return true
    }
  }
}
