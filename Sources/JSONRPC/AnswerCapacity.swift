/// One request's share of a memory budget common to all requests.
///
/// The dispatcher does not release the bytes reserved for a response; the share's owner does, after sending it.
///
/// The protocol is class-bound because a reference is cheaper to pass than an existential of arbitrary size.
public protocol AnswerCapacity: AnyObject, Sendable {
  /// Reserves additional bytes.
  /// - Returns: `false`, reserving nothing, if they exceed the budget.
  func take(_ bytes: Int) -> Bool
  /// Releases bytes reserved by `take`.
  func giveBack(_ bytes: Int)
}

/// A budget that grants every reservation.
public final class UnboundedCapacity: AnswerCapacity {
  /// Creates the budget, which keeps no state.
  public init() {}
  public func take(_ bytes: Int) -> Bool { true }
  public func giveBack(_ bytes: Int) {}
}

/// Size thresholds and memory estimates, in bytes.
enum Cost {
  /// Requests and responses up to this size need no reservation, so they succeed even if the budget is exhausted.
  static let uncountedBytes = 4096
  /// A streamed result shorter than this is sent as one buffered response.
  static let streamingThreshold = 65536
  /// The overhead of one parsed value, excluding its text.
  static let perValue = 64
  /// The overhead of one in-flight call of a batch: its task and suspended state.
  static let perCall = 8192
}
