import Synchronization

/// A `ByteBudget` shared by all connections of a server.
///
/// It needs a lock because handlers may reserve bytes from any task. On a single loop the lock is uncontended, and
/// small requests and responses never take it.
final class SharedBudget: Sendable {
  private let budget: Mutex<ByteBudget>

  init(limit: Int, unauthenticatedLimit: Int) {
    budget = Mutex(ByteBudget(limit: limit, unauthenticatedLimit: unauthenticatedLimit))
  }

  var current: ByteBudget { budget.withLock { $0 } }

  func replace(_ old: ByteBudget.Holding, by new: ByteBudget.Holding) -> Bool {
    budget.withLock { $0.replace(old, by: new) }
  }
}

/// One holder's reservation in a byte budget. Whatever is still reserved is released on deallocation.
public final class BudgetShare: Sendable {
  private let budget: SharedBudget
  /// The same client's share of the request budget, if this is its share of the response budget. A handler sees only
  /// the response share, so `markAuthenticated` passes the mark on to the request share.
  private let companion: BudgetShare?
  private let holding = Mutex(ByteBudget.Holding.none)
  /// Whether the share is empty and unauthenticated. This lets most requests skip the lock.
  private let isUntouched = Atomic(true)

  init(of budget: SharedBudget, with companion: BudgetShare? = nil) {
    self.budget = budget
    self.companion = companion
  }

  deinit {
    let rest = holding.withLock { $0 }
    if rest.bytes > 0 { _ = budget.replace(rest, by: .none) }
  }

  /// Bytes held now.
  public var bytes: Int { holding.withLock { $0.bytes } }

  /// Whether its holder has shown a valid API key.
  public var hasValidKey: Bool { holding.withLock { $0.hasValidKey } }

  /// Reserves `bytes` more bytes.
  /// - Returns: `false`, leaving the reservation unchanged, if they do not fit the budget.
  public func take(_ bytes: Int) -> Bool { change { $0.bytes += bytes } }

  /// Releases `bytes` bytes, which must not exceed the reservation.
  public func giveBack(_ bytes: Int) { _ = change { $0.bytes -= bytes } }

  /// Marks the holder as authenticated, which exempts its current and future bytes from the unauthenticated limit.
  public func markAuthenticated() {
    // This cannot fail, because the total stays the same.
    _ = change { $0.hasValidKey = true }
    companion?.markAuthenticated()
  }

  /// Sets both the size of the reservation and whether its holder is authenticated.
  /// - Returns: `false`, leaving the reservation unchanged, if it does not fit the budget.
  func hold(_ bytes: Int, hasValidKey: Bool) -> Bool {
    if bytes == 0, !hasValidKey, isUntouched.load(ordering: .acquiring) { return true }
    return change { $0 = ByteBudget.Holding(bytes: bytes, hasValidKey: hasValidKey) }
  }

  /// Sets the size of the reservation and keeps its authentication state.
  func hold(_ bytes: Int) -> Bool {
    if bytes == 0, isUntouched.load(ordering: .acquiring) { return true }
    return change { $0.bytes = bytes }
  }

  private func change(_ body: (inout ByteBudget.Holding) -> Void) -> Bool {
    holding.withLock { holding in
      var wanted = holding
      body(&wanted)
      if wanted == holding { return true }
      if wanted.bytes > 0 || holding.bytes > 0 {
        guard budget.replace(holding, by: wanted) else { return false }
      }
      holding = wanted
      isUntouched.store(wanted == .none, ordering: .releasing)
      return true
    }
  }
}
