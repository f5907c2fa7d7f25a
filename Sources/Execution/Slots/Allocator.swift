import EventLoop
import JobModel

/// Divides a node's slots and resources. What becomes free goes to the waiting runner that fits and has the fewest
/// jobs, and among those to the one that has waited longest.
///
/// Small jobs could starve a large one, so a waiter with a size reserves it after `patience`, or, for a cluster
/// runner, when the owner picks this node. It does so in stages:
/// named resources, memory, then CPUs and a slot. A stage is reserved only when the earlier ones are free, so that a
/// wait for a GPU idles no CPU.
package struct Allocator: Sendable {
  package static let patience = Duration.seconds(TestDelays.capped(10))

  /// The configured cap for all jobs.
  package let limit: Int?
  /// The cap in force: `limit`, or else the number of CPUs, which applies only to the jobs of cluster runners.
  package let total: Int
  package let capacity: NodeResources
  /// The number of jobs.
  package private(set) var used = 0
  /// Those that only their runner's concurrency limits.
  package private(set) var uncapped = 0
  /// The sum of the sizes that are held.
  package private(set) var declared = ResourceAmounts()
  var refusesClusterWork = false
  /// What jobs with a size must leave for services that are about to claim it.
  var promised = ResourceAmounts()

  /// The part of `declared` that services hold.
  private var lasting = ResourceAmounts()
  private var heldItems: [String: Set<String>] = [:]
  /// The slots that were assigned, by their ascending `Slot.assignment`.
  private var assigned: [UInt64: (name: String, claim: SlotClaim, since: ContinuousClock.Instant)] = [:]
  private var shortJobs = ShortJobs()
  /// The jobs that count against `total`.
  private var slotsInUse = 0
  /// Those of them that declare no CPUs, and count as one each.
  private var impliedCPUs = 0
  private var usedByRunner: [RunnerName: Int] = [:]
  private var waiting: [SlotClaim: (number: UInt64, since: ContinuousClock.Instant?)] = [:]
  private var lastNumber: UInt64 = 0
  /// The waiters that may reserve: services, then jobs from the oldest.
  private var overdue: [SlotClaim] = []
  /// The claims that their owners have told this node to reserve, each with those that may pass it.
  private var reserved: [SlotClaim: (number: UInt64, passing: [SlotClaim])] = [:]

  init(limit: Int?, capacity: NodeResources) {
    self.limit = limit
    self.capacity = capacity
    total = limit ?? capacity.amounts.wholeCPUs
  }

  // MARK: Room

  /// Whether a claim can have to wait.
  package func caps(_ claim: SlotClaim) -> Bool { limit != nil || claim.owner != nil || claim.size != nil }

  private func needsSlot(_ claim: SlotClaim) -> Bool {
    claim.copy == nil && (limit != nil || claim.owner != nil && claim.milliCPUs == 0)
  }

  /// What is left beside the services.
  package var attainable: ResourceAmounts { capacity.amounts.subtracting(lasting) }

  private var unpromised: ResourceAmounts { capacity.amounts.subtracting(declared).subtracting(promised) }

  package var room: NodeRoom { NodeRoom(attainable: total > 0 ? attainable : ResourceAmounts(), free: free) }

  /// What no job or service holds.
  private var free: ResourceAmounts {
    var rest = unpromised
    rest[ResourceAmounts.cpus] -= impliedCPUs * ResourceAmounts.oneCPU
    return rest
  }

  /// What a further copy of a service could have now. It would wait only behind other copies.
  package var spareForServices: ResourceAmounts {
    let ahead = waiting.keys.filter { $0.copy != nil && couldFit($0) }
    return ahead.reduce(free) { $0.subtracting($1.size ?? ResourceAmounts()) }
  }

  /// Returns the state once the jobs have ended that are expected to end soon, if no others start.
  package func withoutShortJobs(at now: ContinuousClock.Instant = .now) -> Allocator {
    var later = self
    for (_, claim, since) in assigned.values where claim.copy == nil {
      guard shortJobs.expectsEnd(of: claim.runner, started: since, at: now) else { continue }
      later.release(Slot(claim: claim, resources: claim.size.map { NodeResources($0) }))
    }
    return later
  }

  /// What the job of another runner could have now, without delaying a waiter.
  package var spare: ResourceAmounts {
    if let limit, slotsInUse >= limit { return ResourceAmounts() }
    var rest = free
    for waiter in waiting.keys where couldFit(waiter) { rest = rest.subtracting(waiter.size ?? ResourceAmounts()) }
    return rest
  }

  /// Whether a claim would have room if all jobs ended.
  package func couldFit(_ claim: SlotClaim) -> Bool {
    (total > 0 || !needsSlot(claim)) && claim.size?.fits(in: attainable) != false
  }

  package func hasRoom(for claim: SlotClaim) -> Bool {
    guard caps(claim) else { return true }
    if refusesClusterWork, claim.owner != nil { return false }
    if claim.size == nil, declared.isEmpty, overdue.isEmpty { return slotsInUse < total }
    if claim.copy == nil, !promised.isEmpty, claim.size?.fits(in: unpromised) == false { return false }
    let (free, reserver) = unreserved(for: claim)
    guard claim.size?.without(ResourceAmounts.cpus).fits(in: free) != false else { return false }
    let reservedSlots = reserver.map { needsSlot($0) ? 1 : 0 } ?? 0
    if needsSlot(claim), slotsInUse + reservedSlots >= total { return false }
    return hasCPUs(for: claim, reserved: reserver.map { weight(of: $0) } ?? 0)
  }

  /// The thousandths of a CPU that a claim counts as.
  private func weight(of claim: SlotClaim) -> Int {
    claim.milliCPUs == 0 && needsSlot(claim) ? ResourceAmounts.oneCPU : claim.milliCPUs
  }

  private func hasCPUs(for claim: SlotClaim, reserved: Int) -> Bool {
    let (wanted, all) = (weight(of: claim), capacity.amounts.milliCPUs)
    let load = declared.milliCPUs + impliedCPUs * ResourceAmounts.oneCPU
    if wanted == 0 { return true }
    if claim.milliCPUs > 0 || reserved > 0 { return load + reserved + wanted <= all }
    // `limit` may overbook the CPUs on purpose. Services alone never shut out the jobs that declare none.
    return load < max(all, total * ResourceAmounts.oneCPU) || load == lasting.milliCPUs
  }

  /// Returns what the waiters ahead of a claim leave of all but CPUs, and the one of them that reserves CPUs.
  private func unreserved(for claim: SlotClaim) -> (free: ResourceAmounts, reserver: SlotClaim?) {
    var free = capacity.amounts.subtracting(declared)
    if overdue.isEmpty { return (free, nil) }
    for waiter in reservers(before: claim) {
      guard let size = waiter.size?.without(ResourceAmounts.cpus) else { continue }
      if size.fits(in: free) { return (free.subtracting(size), waiter) }
      free = free.subtracting(size.named.fits(in: free) ? size : size.named)
    }
    return (free, nil)
  }

  /// The waiters whose reservations bind a claim.
  private func reservers(before claim: SlotClaim) -> [SlotClaim] {
    overdue.prefix { $0 != claim }.filter { couldFit($0) && reserved[$0]?.passing.contains(claim) != true }
  }

  /// Tells what keeps a claim from starting now. The result is empty if it has room.
  package func shortfall(of claim: SlotClaim) -> Shortfall {
    var found = Shortfall()
    if hasRoom(for: claim) { return found }
    let size = claim.size ?? ResourceAmounts()
    let rest = capacity.amounts.subtracting(declared)
    found.amounts = size.named.subtracting(rest)
    if found.amounts.isEmpty {
      found.lacksSlot = needsSlot(claim) && slotsInUse >= total
      found.amounts = size.without(ResourceAmounts.cpus).subtracting(rest)
      if !hasCPUs(for: claim, reserved: 0), claim.milliCPUs > 0 || !found.lacksSlot {
        let freeCPUs = max(rest.milliCPUs - impliedCPUs * ResourceAmounts.oneCPU, 0)
        found.amounts[ResourceAmounts.cpus] = weight(of: claim) - freeCPUs
      }
    }
    let (names, lacksCPUs, lacksSlot) = (found.amounts.names, found.amounts.milliCPUs > 0, found.lacksSlot)
    let holders = assigned.filter { _, held in
      lacksSlot && needsSlot(held.claim) || lacksCPUs && weight(of: held.claim) > 0
        || names.contains { held.claim.size?[$0] ?? 0 > 0 }
    }
    found.holderCount = holders.count
    found.holders = holders.sorted { $0.key < $1.key }.prefix(Shortfall.maximumNamed).map { _, held in
      SlotHolder(name: held.name, runner: held.claim.runner, isService: held.claim.copy != nil)
    }
    found.reservation = reservers(before: claim).first { waiter in
      guard waiter.runner != claim.runner || waiter.copy != nil else { return false }
      let named = waiter.size?.named ?? ResourceAmounts()
      return named.fits(in: rest) || named.names.contains { size[$0] > 0 }
    }
    return found
  }

  // MARK: Holders

  /// The claim must have room.
  mutating func take(_ claim: SlotClaim) -> Slot {
    count(claim, by: 1)
    guard let size = claim.size else { return Slot(claim: claim, resources: nil) }
    declared = declared.adding(size)
    if claim.copy != nil { lasting = lasting.adding(size) }
    var share = NodeResources(size)
    for (name, items) in capacity.items where size[name] > 0 {
      let held = heldItems[name] ?? []
      let chosen = Array(items.filter { !held.contains($0) }.prefix(size[name]))
      share.items[name] = chosen
      heldItems[name] = held.union(chosen)
    }
    return Slot(claim: claim, resources: share)
  }

  /// Counts a slot that was taken before a restart in place, whether or not there is room for it.
  mutating func restore(_ slot: Slot) {
    count(slot.claim, by: 1)
    guard let share = slot.resources else { return }
    declared = declared.adding(share.amounts)
    if slot.claim.copy != nil { lasting = lasting.adding(share.amounts) }
    for (name, items) in share.items { heldItems[name, default: []].formUnion(items) }
  }

  mutating func assign(_ slot: Slot, to name: String, at now: @autoclosure () -> ContinuousClock.Instant = .now) -> Slot
  {
    guard caps(slot.claim) else { return slot }
    var slot = slot
    lastNumber += 1
    if let former = exchange(&slot.assignment, with: lastNumber) { unassign(former, at: now()) }
    assigned[lastNumber] = (name, slot.claim, now())
    return slot
  }

  private mutating func unassign(_ number: UInt64, at now: ContinuousClock.Instant) {
    guard let held = assigned.removeValue(forKey: number), held.claim.copy == nil else { return }
    shortJobs.noteEnd(of: held.claim.runner, started: held.since, at: now)
  }

  mutating func release(_ slot: Slot, at now: @autoclosure () -> ContinuousClock.Instant = .now) {
    if let number = slot.assignment { unassign(number, at: now()) }
    count(slot.claim, by: -1)
    guard let share = slot.resources else { return }
    declared = declared.subtracting(share.amounts)
    if slot.claim.copy != nil { lasting = lasting.subtracting(share.amounts) }
    for (name, items) in share.items { heldItems[name]?.subtract(items) }
  }

  private mutating func count(_ claim: SlotClaim, by change: Int) {
    guard claim.copy == nil else { return }
    used += change
    guard caps(claim) else {
      uncapped += change
      return
    }
    let jobs = usage(claim) + change
    usedByRunner[claim.runner] = jobs > 0 ? jobs : nil
    guard needsSlot(claim) else { return }
    slotsInUse += change
    if claim.milliCPUs == 0 { impliedCPUs += change }
  }

  private func usage(_ claim: SlotClaim) -> Int { usedByRunner[claim.runner] ?? 0 }

  /// Whether a runner may pass the slot of a finished job on to its next job, because nobody else is due.
  package func mayKeep(_ claim: SlotClaim) -> Bool {
    guard !refusesClusterWork, claim.size == nil else { return false }
    if !overdue.isEmpty, unreserved(for: claim).reserver != nil { return false }
    return !waiting.keys.contains { usage($0) < usage(claim) && lacksOnlyCPUs($0) }
  }

  private func lacksOnlyCPUs(_ claim: SlotClaim) -> Bool {
    guard let size = claim.size else { return true }
    return couldFit(claim) && size.without(ResourceAmounts.cpus).adding(declared).fits(in: capacity.amounts)
  }

  // MARK: Waiters

  /// A claim that waits already keeps its place.
  /// - Parameter now: `nil` if only `reserve` makes the claim reserve.
  mutating func wait(_ claim: SlotClaim, at now: @autoclosure () -> ContinuousClock.Instant?) {
    guard waiting[claim] == nil else { return }
    lastNumber += 1
    waiting[claim] = (lastNumber, claim.size == nil ? nil : now())
    guard let rank = claim.copy else { return }
    // Copies go by their numbers, and ahead of all jobs.
    let place = overdue.firstIndex { ($0.copy ?? UInt64.max) > rank } ?? overdue.count
    overdue.insert(claim, at: place)
  }

  /// Ends a wait, and the reservation that it has earned.
  mutating func withdraw(_ claim: SlotClaim) {
    waiting[claim] = nil
    if claim.size != nil, reserved[claim] == nil { overdue.removeAll { $0 == claim } }
  }

  /// Lets those reserve that have waited long enough.
  mutating func advance(to now: ContinuousClock.Instant) {
    let due = waiting.filter { $0.key.copy == nil && ($0.value.since ?? now).duration(to: now) >= Self.patience }
    let numbers = due.mapValues(\.number).merging(reserved.mapValues(\.number), uniquingKeysWith: min)
    overdue = overdue.filter { $0.copy != nil } + numbers.sorted { $0.value < $1.value }.map(\.key)
  }

  /// Replaces what this node reserves for a cluster runner with what its offer says.
  ///
  /// An offer names one size. If that needs no named resource, the first size ahead of it that does is reserved too, so
  /// that a job that waits for GPUs and a later one that waits for CPUs can share a node.
  /// - Returns: whether a reservation has ended.
  @discardableResult
  mutating func reserve(_ offer: SizeOffer, for runner: SlotClaim) -> Bool {
    var wanted: [(claim: SlotClaim, passing: [SlotClaim])] = []
    if let size = offer.reserved {
      let ahead = offer.passing.map(runner.resized)
      if size.named.isEmpty, let index = ahead.firstIndex(where: { $0.size?.named.isEmpty == false && couldFit($0) }) {
        wanted.append((ahead[index], Array(ahead[..<index])))
      }
      wanted.append((runner.resized(size), ahead))
    }
    let ended = reserved.keys.filter { claim in
      claim.runner == runner.runner && claim.owner == runner.owner && !wanted.contains { $0.claim == claim }
    }
    for claim in ended {
      reserved[claim] = nil
      overdue.removeAll { $0 == claim }
    }
    for (claim, passing) in wanted {
      if !overdue.contains(claim) { overdue.append(claim) }
      lastNumber += 1
      reserved[claim] = (reserved[claim]?.number ?? lastNumber, passing)
    }
    return !ended.isEmpty
  }

  /// The waiter whose turn it is.
  var next: SlotClaim? {
    if let first = overdue.first(where: { waiting[$0] != nil && hasRoom(for: $0) }) { return first }
    var best: (claim: SlotClaim, rank: (Int, UInt64))?
    for (claim, wait) in waiting where hasRoom(for: claim) {
      let rank = (usage(claim), wait.number)
      if let best, best.rank < rank { continue }
      best = (claim, rank)
    }
    return best?.claim
  }
}
