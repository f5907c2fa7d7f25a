import ExactText
import Synchronization

/// Finds the runners whose jobs keep failing, in bounded memory.
///
/// Each task and each step of a pipeline also has a streak of its own, since the runner's other successes would hide it.
/// One fault is reported once: as the task's if it is the only one that fails, and otherwise as the runner's.
package final class FailingJobs: Sendable {
  private struct Streaks {
    var whole: JobStreak?
    /// By the subject of their problem.
    var parts: [ExactText: JobStreak] = [:]

    var isEmpty: Bool { whole == nil && parts.isEmpty }
  }

  static let partsPerRunner = 100

  private let runners = Mutex<[RunnerName: Streaks]>([:])

  func noteEnd(of record: JobRecord, _ cause: EndCause?, at now: @autoclosure () -> ContinuousClock.Instant) {
    let job = record.job
    switch (record.result, cause) {
    case (_, .stopped), (_, .interrupted), (_, .dependency), (_, .runnerRemoved): break
    case (.error(let error), _): noteFailure(of: job, error, at: now())
    // A success with a cause is an allowed failure.
    default: if cause == nil { noteSuccess(of: job) }
    }
  }

  /// Adopts the problems that are open elsewhere or were open before a restart, in case this node runs their jobs next.
  /// - Parameter isCounted: whether this node already sees the outcomes of a runner's jobs.
  package func inherit(_ known: [Problem], at now: ContinuousClock.Instant, except isCounted: (RunnerName) -> Bool) {
    runners.withLock { runners in
      for name in runners.keys where !isCounted(name) { runners[name] = nil }
      for problem in known where problem.kind == .jobsFailing {
        guard let name = problem.runner, !isCounted(name) else { continue }
        let streak = JobStreak(continuing: problem, at: now)
        if problem.subject.isExactly(name.rawValue) {
          runners[name, default: Streaks()].whole = streak
        } else {
          runners[name, default: Streaks()].parts[ExactText(problem.subject)] = streak
        }
      }
    }
  }

  package func problems(at now: ContinuousClock.Instant, of isOwned: (RunnerName) -> Bool) -> [Problem] {
    runners.withLock { runners in
      var found: [Problem?] = []
      for (name, var streaks) in runners where isOwned(name) {
        Self.review(&streaks, at: now)
        runners[name] = streaks.isEmpty ? nil : streaks
        found.append(streaks.whole?.problem(about: name.rawValue, of: name))
        found += streaks.parts.map { $1.problem(about: $0.rawValue, of: name) }
      }
      return found.compactMap(\.self)
    }
  }

  private static func review(_ streaks: inout Streaks, at now: ContinuousClock.Instant) {
    if streaks.whole?.hasExpired(at: now) == true { streaks.whole = nil }
    if let whole = streaks.whole, whole.isDue(at: now), !whole.isOfOneTask { streaks.whole?.isOpen = true }
    for (subject, part) in streaks.parts {
      if part.hasExpired(at: now) {
        streaks.parts[subject] = nil
      } else if !part.isOpen, part.isDue(at: now), streaks.whole?.isOpen != true {
        streaks.parts[subject]?.isOpen = true
        streaks.whole = nil
      }
    }
  }

  private func noteSuccess(of job: Job) {
    runners.withLock { runners in
      guard !runners.isEmpty, runners[job.runner] != nil, Self.counts(job),
        var streaks = runners.removeValue(forKey: job.runner)
      else { return }
      // The runner's problem has covered these, and their cause has probably ended too.
      if streaks.whole.take()?.isOpen == true { streaks.parts = streaks.parts.filter(\.value.isOpen) }
      if !streaks.parts.isEmpty, let subject = Self.part(of: job) { streaks.parts[subject] = nil }
      if !streaks.isEmpty { runners[job.runner] = streaks }
    }
  }

  private func noteFailure(of job: Job, _ error: String, at now: ContinuousClock.Instant) {
    guard Self.counts(job) else { return }
    let failure = JobStreak.Failure(
      job: job.id, group: job.groupPrefix, task: ShortCommand.taskName(in: job.payload), reason: FailureReason(error))
    runners.withLock { runners in
      var streaks = runners.removeValue(forKey: job.runner) ?? Streaks()
      defer { runners[job.runner] = streaks }
      if let subject = Self.part(of: job), Self.makeRoom(for: subject, in: &streaks) {
        streaks.parts[subject, default: JobStreak(at: now)].add(failure, at: now)
        if streaks.parts[subject]?.isOpen == true { return }
      }
      if streaks.whole == nil { streaks.whole = JobStreak(at: now) }
      streaks.whole?.add(failure, at: now)
    }
  }

  private static func makeRoom(for subject: ExactText, in streaks: inout Streaks) -> Bool {
    if streaks.parts.count < partsPerRunner || streaks.parts[subject] != nil { return true }
    guard let oldest = streaks.parts.lazy.filter({ !$1.isOpen }).min(by: { $0.value.failedAt < $1.value.failedAt })
    else { return false }
    streaks.parts[oldest.key] = nil
    return true
  }

  private static func part(of job: Job) -> ExactText? {
    (ShortCommand.taskName(in: job.payload) ?? job.stepName?.shortened(toBytes: 117))
      .map { ExactText("\(job.runner)/\($0)") }
  }

  /// Schedules have problems of their own, and a closing job only repeats the outcome of its steps.
  private static func counts(_ job: Job) -> Bool {
    guard job.steps == nil else { return false }
    return !job.id.rawValue.utf8.contains(UInt8(ascii: "@"))
      || job.id.possibleRuns.allSatisfy { Schedule.firing(of: $0) == nil }
  }
}
