/// Finds the nodes that fail jobs which succeed elsewhere. That is only reported, since a job chooses its exit status.
struct FailurePatterns {
  private struct Tally {
    var failuresInRow = 0
    var successesInRow = 0
    /// The jobs that failed here, and then completed at another site.
    var rescued = 0
    /// The outcomes at other sites since the failures in a row began.
    var elsewhere = (successes: 0, failures: 0)
    var failedAt: ContinuousClock.Instant
  }

  private var tallies: [WorkKind: [WorkSite: Tally]] = [:]
  /// The scheduled jobs and steps whose latest attempt failed, by their id without the time.
  private var failing: [String: ContinuousClock.Instant] = [:]

  var isEmpty: Bool { tallies.isEmpty && failing.isEmpty }

  /// Notes an outcome, and returns whether it only repeats a schedule's failure, which says nothing about a node.
  mutating func isRepeatedFailure(of job: JobID, isSuccess: Bool, now: ContinuousClock.Instant) -> Bool {
    for run in job.possibleRuns {
      guard let (schedule, _) = Schedule.firing(of: run) else { continue }
      let key = "\(schedule)@\(job.rawValue.dropFirst(run.rawValue.count))"
      defer { failing[key] = isSuccess ? nil : now }
      return !isSuccess && failing[key] != nil
    }
    return false
  }

  mutating func noteFailure(at place: Detours.Place, now: ContinuousClock.Instant) {
    var sites = tallies[place.work] ?? [:]
    var own = sites[place.site] ?? Tally(failedAt: now)
    // Two nodes with the same defect must not excuse each other.
    if own.failuresInRow == 0 {
      for site in sites.keys { sites[site]?.elsewhere.failures += 1 }
      own.elsewhere = (0, 0)
    }
    own.failuresInRow += 1
    (own.successesInRow, own.failedAt) = (0, now)
    sites[place.site] = own
    tallies[place.work] = sites
  }

  /// - Parameter earlier: the sites of the job's failed attempts.
  mutating func noteSuccess(at place: Detours.Place, after earlier: Set<WorkSite>) {
    for (site, var tally) in tallies[place.work] ?? [:] {
      if site == place.site {
        tally.failuresInRow = 0
        tally.successesInRow += 1
      } else {
        tally.elsewhere.successes += 1
        if earlier.contains(site) { tally.rescued += 1 }
      }
      // A node that completes what others have failed is no worse than they are.
      let isCleared = site == place.site && (tally.successesInRow >= 3 || !earlier.isEmpty)
      tallies[place.work]?[site] = isCleared ? nil : tally
    }
  }

  mutating func expire(now: ContinuousClock.Instant) {
    failing = failing.filter { now < $1 + .seconds(3600) }
    tallies = tallies.mapValues { $0.filter { now < $1.failedAt + .seconds(3600) } }.filter { !$1.isEmpty }
  }

  mutating func forget(where isGone: (WorkSite) -> Bool) {
    tallies = tallies.mapValues { $0.filter { !isGone($0.key) } }
  }

  /// Each suspect, with the evidence.
  var suspects: [(site: WorkSite, cause: String)] {
    var found: [(site: WorkSite, cause: String)] = []
    for (work, sites) in tallies {
      for (site, tally) in sites {
        let (jobs, others) = ("jobs of runner \(work.runner) failed on this node", tally.elsewhere)
        if tally.rescued >= 3 {
          found.append((site, "\(tally.rescued) \(jobs), and then completed on another"))
        } else if tally.failuresInRow >= 5, others.successes >= 3 + 4 * others.failures {
          found.append((site, "the last \(tally.failuresInRow) \(jobs), while \(others.successes) completed on others"))
        }
      }
    }
    return found
  }
}
