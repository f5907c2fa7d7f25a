/// Limits the bytes that the server buffers for its clients, with a lower limit for unauthenticated clients.
///
/// A holder replaces its reservation with a new one, which either succeeds completely or changes nothing. Replacing it
/// with `.none` releases it and always succeeds.
///
/// ```swift
/// var budget = ByteBudget(limit: 256 << 20, unauthenticatedLimit: 16 << 20)
/// var held = ByteBudget.Holding.none
/// let wanted = ByteBudget.Holding(bytes: 100_000, hasValidKey: false)
/// if budget.replace(held, by: wanted) { held = wanted }
/// ```
public struct ByteBudget: Sendable {
  /// One holder's reservation.
  struct Holding: Hashable, Sendable {
    /// The size of the reservation.
    var bytes = 0
    /// Whether the holder has shown a valid API key.
    var hasValidKey = false

    /// The empty, unauthenticated reservation that every holder starts with.
    static let none = Holding()
  }

  /// The maximum number of bytes for all holders combined.
  public let limit: Int
  /// The maximum number of bytes for all unauthenticated holders combined; at most `limit`.
  public let unauthenticatedLimit: Int
  /// Bytes reserved by authenticated holders.
  public private(set) var authenticated = 0
  /// Bytes reserved by unauthenticated holders.
  public private(set) var unauthenticated = 0
  /// The number of reservations denied to authenticated holders.
  public private(set) var refusedAuthenticated: UInt64 = 0
  /// The number of reservations denied to unauthenticated holders.
  public private(set) var refusedUnauthenticated: UInt64 = 0
  /// The total number of denied reservations.
  public var refusals: UInt64 { refusedAuthenticated + refusedUnauthenticated }

  /// Creates an empty budget. Both limits are in bytes, and `unauthenticatedLimit` is capped at `limit`.
  public init(limit: Int, unauthenticatedLimit: Int) {
    self.limit = limit
    self.unauthenticatedLimit = min(unauthenticatedLimit, limit)
  }

  /// Replaces a holder's reservation if the limits allow it.
  /// - Parameter old: what the last successful call gave this holder.
  /// - Returns: whether `new` fits; if not, the holder keeps `old`.
  mutating func replace(_ old: Holding, by new: Holding) -> Bool {
    precondition(
      new.bytes >= 0 && old.bytes <= (old.hasValidKey ? authenticated : unauthenticated),
      "more bytes were released than had been reserved")
    add(old, sign: -1)
    let capacity = min(
      limit - authenticated - unauthenticated, new.hasValidKey ? limit : unauthenticatedLimit - unauthenticated)
    guard new.bytes <= capacity else {
      add(old, sign: 1)
      if new.hasValidKey { refusedAuthenticated += 1 } else { refusedUnauthenticated += 1 }
      return false
    }
    add(new, sign: 1)
    return true
  }

  private mutating func add(_ holding: Holding, sign: Int) {
    if holding.hasValidKey { authenticated += sign * holding.bytes } else { unauthenticated += sign * holding.bytes }
  }
}
