import EventLoop

/// Decides which jobs of one queue go around which sites, after failed starts and failed attempts. It is a value without
/// clock or I/O, and is not stored: the next owner learns the same from one more failed start.
///
/// No bar ever covers all eligible sites, so every job either starts or fails.
package struct Detours {
  typealias Instant = ContinuousClock.Instant

  package struct Place: Hashable {
    package let site: WorkSite
    package let work: WorkKind

    package init(site: WorkSite, work: WorkKind) { (self.site, self.work) = (site, work) }
  }

  /// A site's backoff for one kind of job. The first job after it is the probe.
  struct Pause {
    var cause: String
    let began: Instant
    var failedAt: Instant
    var length = RetryDelay(from: .seconds(1), upTo: Detours.longestPause)
    var isActive = true
  }

  private struct Route {
    var work: WorkKind
    /// The sites that could not start the current attempt, and until when that alone keeps the job from them.
    var unstarted: [WorkSite: Instant] = [:]
    /// The sites of failed attempts, and until when the job waits for another one.
    var failed: Set<WorkSite> = []
    var patientUntil: Instant
    var changedAt: Instant
    var cause: String?
  }

  private(set) var pauses: [Place: Pause] = [:]
  private var routes: [JobID: Route] = [:]
  private(set) var bars = StartBars()

  private static let longestPause = Duration.seconds(8)
  /// After this time a site gets another job although nothing suggests that it has been repaired.
  private static let longestBar = Duration.seconds(60)
  /// How long a retry that is due waits for a site where it has not failed.
  private static let retryPatience = Duration.seconds(2)
  /// Workers are unknown until they call, so one that fails is not taken for the only one before this time.
  private static let arrivalTime = Duration.seconds(2)
  private static let memory = Duration.seconds(600)
  private static let maximumRetries = 2000

  var isEmpty: Bool { pauses.isEmpty && routes.isEmpty }

  /// Why a job is kept from some sites, if it is.
  func cause(for id: JobID, _ work: WorkKind) -> String? {
    routes[id]?.cause ?? pauses.first { $0.key.work == work && $0.value.isActive }?.value.cause
  }

  /// Records a failed start.
  /// - Parameter eligible: the sites that may execute the job, busy or not.
  /// - Returns: whether the job returns to the queue; `false` once all of them have failed.
  mutating func noteFailedStart(
    of id: JobID, at place: Place, _ fault: StartFault, cause: String, eligible: Set<WorkSite>, now: Instant
  ) -> Bool {
    if fault == .machine {
      var pause = pauses[place] ?? Pause(cause: cause, began: now, failedAt: now)
      if !pause.isActive { pause.length.next() }
      (pause.cause, pause.failedAt, pause.isActive) = (cause, now, true)
      pauses[place] = pause
      barKinds(of: place.work, eligible, now)
    }
    var route = routes[id] ?? Route(work: place.work, patientUntil: now, changedAt: now)
    (route.work, route.changedAt, route.cause) = (place.work, now, cause)
    route.unstarted[place.site] = fault == .machine ? now : now + Self.longestBar
    guard awaitsWorkers(place, now) || eligible.contains(where: { route.unstarted[$0] == nil }) else {
      forget(id)
      return false
    }
    routes[id] = route
    bars.bar(avoided(by: route, eligible, now), from: id)
    return true
  }

  /// Records a failed attempt after which another is due at a time.
  mutating func noteRetry(of id: JobID, after place: Place, due: Instant, eligible: Set<WorkSite>, now: Instant) {
    let failed = forget(id).union([place.site])
    guard eligible.count > 1, routes.count < Self.maximumRetries else { return }
    let route = Route(work: place.work, failed: failed, patientUntil: due + Self.retryPatience, changedAt: due)
    routes[id] = route
    bars.bar(avoided(by: route, eligible, now), from: id)
  }

  /// Records that a site has run a job. During a pause, that job began before the fault.
  mutating func noteRun(at place: Place) { if pauses[place]?.isActive == false { pauses[place] = nil } }

  /// Forgets a job, and returns the sites of its failed attempts.
  @discardableResult
  mutating func forget(_ id: JobID) -> Set<WorkSite> {
    guard let route = routes.removeValue(forKey: id) else { return [] }
    bars.bar([], from: id)
    return route.failed
  }

  /// Lifts the bars that have expired, or that no longer leave a site.
  /// - Parameter isBroken: whether a site itself still reports the fault.
  mutating func review(now: Instant, eligible: (WorkKind) -> Set<WorkSite>, isBroken: (Place) -> Bool) {
    pauses = pauses.filter { now < $1.failedAt + Self.memory }
    routes = routes.filter { now < $1.changedAt + Self.memory }
    for (place, pause) in pauses {
      pauses[place]?.isActive = now < pause.failedAt + (isBroken(place) ? Self.longestBar : pause.length.current)
    }
    let kinds = Set(pauses.keys.map(\.work) + routes.values.map(\.work))
    let sites = Dictionary(uniqueKeysWithValues: kinds.map { ($0, eligible($0)) })
    bars = StartBars()
    for (work, all) in sites { barKinds(of: work, all, now) }
    for (id, route) in routes { bars.bar(avoided(by: route, sites[route.work] ?? [], now), from: id) }
  }

  private func isPaused(_ site: WorkSite, for work: WorkKind) -> Bool {
    pauses[Place(site: site, work: work)]?.isActive == true
  }

  private func awaitsWorkers(_ place: Place, _ now: Instant) -> Bool {
    guard case .worker = place.site, let pause = pauses[place] else { return false }
    return pause.isActive && now < pause.began + Self.arrivalTime
  }

  private mutating func barKinds(of work: WorkKind, _ eligible: Set<WorkSite>, _ now: Instant) {
    let hasOther = eligible.contains { !isPaused($0, for: work) }
    for (place, pause) in pauses where place.work == work && pause.isActive && (hasOther || awaitsWorkers(place, now)) {
      bars.bar(place.site, from: work.executor, features: work.features)
    }
  }

  private func avoided(by route: Route, _ eligible: Set<WorkSite>, _ now: Instant) -> Set<WorkSite> {
    let needed = Set(route.unstarted.filter { now < $1 || isPaused($0, for: route.work) }.keys)
    let preferred = now < route.patientUntil ? needed.union(route.failed) : needed
    let paused = eligible.filter { isPaused($0, for: route.work) }
    // A paused site gets its turn last, but it does get it: only then have all sites failed.
    let untried = eligible.filter { route.unstarted[$0] == nil }
    if preferred.isEmpty { return [] }
    return [preferred.union(paused), needed.union(paused), needed].first { !untried.isSubset(of: $0) } ?? []
  }
}
