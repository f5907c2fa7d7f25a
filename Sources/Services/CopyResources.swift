/// Resources that one copy of a service waits for or holds. Use it on the loop.
final class CopyResources: @unchecked Sendable {
  // @unchecked: used on the loop's thread only.

  let claim: SlotClaim
  private(set) var slot: Slot?
  private let slots: NodeSlots
  private let name: ServiceName
  private let since = ContinuousClock.now
  private var isWithdrawn = false

  init(_ claim: SlotClaim, of name: ServiceName, in slots: NodeSlots) {
    (self.claim, self.name, self.slots) = (claim, name, slots)
  }

  /// - Parameter slot: already counted by `slots`.
  convenience init(holding slot: Slot, of name: ServiceName, in slots: NodeSlots) {
    self.init(slot.claim, of: name, in: slots)
    self.slot = slots.assign(slot, to: name.rawValue)
  }

  var isWaiting: Bool { slot == nil && !isWithdrawn }
  var waitingTime: Duration? { isWaiting ? since.duration(to: .now) : nil }
  var held: ResourceAmounts { slot?.claim.size ?? ResourceAmounts() }
  /// Whether they would be free if all jobs ended.
  var couldFit: Bool { slots.allocator.couldFit(claim) }
  /// Whether it waits only for short jobs.
  var expectsRoom: Bool { isWaiting && slots.allocator.withoutShortJobs().hasRoom(for: claim) }

  /// Names the jobs and the other services that hold what it waits for.
  var holders: String? {
    guard isWaiting else { return nil }
    var shortfall = slots.allocator.shortfall(of: claim)
    let others = shortfall.holders.filter { !($0.isService && $0.name == name.rawValue) }
    shortfall.holderCount -= shortfall.holders.count - others.count
    shortfall.holders = others
    return shortfall.holderList()
  }

  /// Takes the resources as soon as they are free, and then calls `granted`.
  func acquire(then granted: @escaping (NodeResources?) -> Void = { _ in }) {
    guard isWaiting, slots.mayTake(claim, orWake: { self.acquire(then: granted) }, while: { self.isWaiting }) else {
      return
    }
    slot = slots.assign(slots.take(claim), to: name.rawValue)
    granted(slot?.resources)
  }

  /// Ends the wait, and keeps what is held.
  func withdraw() { isWithdrawn = true }

  func release() {
    withdraw()
    if let slot = slot.take() { slots.release(slot) }
  }

  /// Turns what the parts hold into one holding of this size, so that no job can take it in between.
  /// - Returns: `nil` if they hold too little.
  static func combining(_ parts: [CopyResources], into size: ResourceAmounts) -> CopyResources? {
    let held = parts.reduce(ResourceAmounts()) { $0.adding($1.held) }
    guard let first = parts.first, !size.isEmpty, size.fits(in: held) else { return nil }
    for part in parts { part.withdraw() }
    let slot = first.slots.shrink(parts.compactMap { $0.slot.take() }, to: [size])[0]
    return CopyResources(holding: slot, of: first.name, in: first.slots)
  }
}
