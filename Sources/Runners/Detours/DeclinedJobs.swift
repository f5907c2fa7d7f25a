/// The jobs of one queue that workers have declined because they lack the code. It is a value without clock or I/O, and
/// is not stored: the next owner begins the wait again.
///
/// A job is offered in rounds, to each worker once, since a worker may get new code and keep its name. It fails when all
/// decline it in a round that began after its patience ran out.
struct DeclinedJobs {
  private struct Search {
    let work: WorkKind
    let patience: Duration
    var cause = ""
    var everDeclined: Set<WorkSite> = []
    var declinedInRound: Set<WorkSite> = []
    /// Counts only while there are workers and all have declined the job, as a busy one may have the code.
    var waited = Duration.zero
    /// The value of `waited` when the round began.
    var roundStart = Duration.zero
    var declinedAt: ContinuousClock.Instant

    var roundEnd: Duration { min(patience, max(roundStart * 3, .seconds(5))) }
  }

  private var searches: [JobID: Search] = [:]
  private var reviewedAt: ContinuousClock.Instant?

  /// How long a job that its queue does not know is remembered. It may have expired, or wait in the store.
  private static let memory = Duration.seconds(600)
  /// The most rounds, other than last ones, that one review begins. Their offers go ahead of later jobs.
  private static let earlyRounds = 20

  var isEmpty: Bool { searches.isEmpty }

  func cause(for id: JobID) -> String? { searches[id]?.cause }

  /// - Parameter eligible: the sites that may execute the job, busy or not.
  /// - Returns: the sites to keep the job from; none if it must fail.
  mutating func decline(
    _ id: JobID, at place: Detours.Place, patience: Duration, cause: String, eligible: Set<WorkSite>,
    now: ContinuousClock.Instant
  ) -> Set<WorkSite> {
    var search = searches.removeValue(forKey: id) ?? Search(work: place.work, patience: patience, declinedAt: now)
    (search.cause, search.declinedAt) = (cause, now)
    search.everDeclined.insert(place.site)
    search.declinedInRound.insert(place.site)
    if search.roundStart >= search.patience, eligible.isSubset(of: search.declinedInRound) { return [] }
    searches[id] = search
    return search.declinedInRound
  }

  /// Returns whether the job had been declined.
  mutating func forget(_ id: JobID) -> Bool { searches.removeValue(forKey: id) != nil }

  /// Returns the jobs to offer to all workers again.
  mutating func review(now: ContinuousClock.Instant, eligible: (WorkKind) -> Set<WorkSite>, isKnown: (JobID) -> Bool)
    -> [JobID]
  {
    var reopened: [JobID] = []
    var sitesByWork: [WorkKind: Set<WorkSite>] = [:]
    for (id, var search) in searches {
      if search.declinedAt + Self.memory < now, !isKnown(id) {
        searches[id] = nil
        reopened.append(id)
        continue
      }
      let sites = sitesByWork[search.work] ?? eligible(search.work)
      sitesByWork[search.work] = sites
      guard !sites.isEmpty, sites.isSubset(of: search.everDeclined) else { continue }
      search.waited += max(reviewedAt ?? search.declinedAt, search.declinedAt).duration(to: now)
      let hasTurn = reopened.count < Self.earlyRounds || search.waited >= search.patience
      if hasTurn, search.waited >= search.roundEnd, sites.isSubset(of: search.declinedInRound) {
        search.roundStart = search.waited
        search.declinedInRound = []
        reopened.append(id)
      }
      searches[id] = search
    }
    reviewedAt = now
    return reopened
  }
}
