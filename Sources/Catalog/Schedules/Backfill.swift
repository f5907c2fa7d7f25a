import Cluster
import ExactText
import JobModel

/// A request to run the firings of a period. Any node writes it, and only the runner's owner its `BackfillProgress`, so
/// that neither overwrites the other.
package struct Backfill: Hashable, Sendable {
  /// What a repeated command must have in common with the first. The days count from 1970-01-01.
  package struct Terms: Hashable, Sendable {
    package static let parallelism = 1...32

    package let firstDay, lastDay: Int64
    package let parallel: Int
    package let reruns: Bool

    package init(firstDay: Int64, lastDay: Int64, parallel: Int, reruns: Bool) {
      (self.firstDay, self.lastDay, self.parallel, self.reruns) = (firstDay, lastDay, parallel, reruns)
    }
  }

  package static let maximumFirings = 10_000

  /// Random, so that the progress of an earlier backfill does not count.
  package let id: UInt64
  package let terms: Terms
  /// The first and the last firing, and the time of the request, in seconds since 1970.
  package let first, last, requestedAt: Int64
  package let total: Int
  /// `Schedule.timingText`, from which the firings follow.
  package let timing: String
  package var isCancelled = false

  /// - Parameter firings: at least one.
  package init(_ terms: Terms, firings: [Int64], timing: String, at now: Int64, id: UInt64 = .random(in: 0...(.max))) {
    (self.id, self.terms, self.timing, requestedAt) = (id, terms, timing, now)
    (first, last, total) = (firings[0], firings[firings.count - 1], firings.count)
  }
}

/// How far a backfill has come. Times are those of firings, in seconds since 1970.
package struct BackfillProgress: Hashable, Sendable {
  /// With these, the record stays below the size that gossip carries.
  private static let maximumNamedFailures = 40
  private static let maximumObstacleBytes = 300

  package let id: UInt64
  /// The latest firing that was taken.
  package private(set) var cursor: Int64
  /// The firings whose runs exist or are to be created, and have not been counted.
  package private(set) var active: [Int64] = []
  /// `kept` had completed before.
  package private(set) var (completed, failed, kept) = (0, 0, 0)
  /// The earliest of the `failed` firings.
  package private(set) var failures: [Int64] = []
  /// Why it cannot continue now, and whether that is unlikely to end by itself.
  package private(set) var obstacle: String?
  package private(set) var isStuck = false

  package init(of backfill: Backfill) { (id, cursor) = (backfill.id, backfill.first - 1) }

  package mutating func take(_ time: Int64, isKept: Bool) {
    cursor = time
    if isKept { kept += 1 } else { active.append(time) }
  }

  package mutating func drop(_ time: Int64) { active.removeAll { $0 == time } }

  package mutating func count(_ time: Int64, isSuccess: Bool) {
    drop(time)
    if isSuccess {
      completed += 1
      return
    }
    failed += 1
    failures = Array((failures + [time]).sorted().prefix(Self.maximumNamedFailures))
  }

  /// Counts a failed run as completed, after its retry.
  package mutating func correct(_ time: Int64) {
    guard let index = failures.firstIndex(of: time) else { return }
    failures.remove(at: index)
    (failed, completed) = (failed - 1, completed + 1)
  }

  package mutating func setObstacle(_ reason: String?, isLasting: Bool) {
    (obstacle, isStuck) = (reason?.shortened(toBytes: Self.maximumObstacleBytes), reason != nil && isLasting)
  }
}

/// A schedule's latest backfill.
package struct BackfillStatus: Hashable, Sendable {
  /// The raw values appear in the API.
  package enum State: String, Sendable { case running, cancelling, completed, failed, cancelled }

  package let backfill: Backfill
  package var progress: BackfillProgress

  package init(_ backfill: Backfill, _ progress: BackfillProgress?) {
    self.backfill = backfill
    self.progress = progress.flatMap { $0.id == backfill.id ? $0 : nil } ?? BackfillProgress(of: backfill)
  }

  package var state: State {
    if backfill.isCancelled { return progress.active.isEmpty ? .cancelled : .cancelling }
    return !progress.active.isEmpty || progress.cursor < backfill.last
      ? .running : progress.failed > 0 ? .failed : .completed
  }

  package var isOver: Bool { state != .running && state != .cancelling }
}

extension Schedule {
  /// Changes whenever its firings do; short enough for a record.
  package var timingText: String {
    switch timing {
    case .cron(let cron, let zone): "\(zone) \(cron.text)".shortened(toBytes: 512)
    case .every(let seconds): "\(seconds)"
    }
  }

  /// Why it cannot be backfilled.
  package var refusalOfBackfill: String? {
    if case .every = timing {
      return "has an interval, and so no firings before its creation; give it a cron expression"
    }
    return overlap == .replace
      ? "has overlap replace, so each run would stop the one before; choose another overlap" : nil
  }

  /// Returns the firings on these days of its zone up to `now`, and stops after one more than a backfill may have.
  package func firings(in terms: Backfill.Terms, until now: Int64) -> [Int64] {
    guard case .cron(let cron, let zone) = timing, let clock = WallClock(zone) else { return [] }
    let midnight = terms.firstDay * 86_400
    var time = max(0, midnight - max(clock.offset(at: midnight - 86_400), clock.offset(at: midnight + 86_400))) - 1
    var times: [Int64] = []
    while times.count <= Backfill.maximumFirings, let next = clock.next(cron, after: time), next <= now {
      let day = ScheduledTime(next, offset: clock.offset(at: next)).day
      if day > terms.lastDay { break }
      if day >= terms.firstDay { times.append(next) }
      time = next
    }
    return times
  }
}

// MARK: As records

extension WireReader {
  fileprivate mutating func firingTimes() throws(MalformedWire) -> [Int64] {
    let times = try value([Int].self).map { Int64($0) }
    // A cursor begins before the first firing.
    guard times.allSatisfy({ $0 == -1 || Schedule.dates.contains($0) }) else { throw MalformedWire("an invalid time") }
    return times
  }

  fileprivate mutating func count() throws(MalformedWire) -> Int {
    let count: Int = try value()
    guard (0...Int(Int32.max)).contains(count) else { throw MalformedWire("an invalid count") }
    return count
  }
}

extension Backfill: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(id)
    for count in [Int(terms.firstDay), Int(terms.lastDay), terms.parallel, total] { writer.add(count) }
    writer.add(terms.reruns)
    writer.add([first, last, requestedAt].map { Int($0) })
    writer.add(timing)
    writer.add(isCancelled)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    id = try reader.value()
    let (firstDay, lastDay, parallel) = (try reader.count(), try reader.count(), try reader.count())
    total = try reader.count()
    terms = Terms(firstDay: Int64(firstDay), lastDay: Int64(lastDay), parallel: parallel, reruns: try reader.value())
    let times = try reader.firingTimes()
    guard times.count == 3, Terms.parallelism.contains(parallel) else { throw MalformedWire("an invalid backfill") }
    (first, last, requestedAt) = (times[0], times[1], times[2])
    (timing, isCancelled) = (try reader.value(), try reader.value())
  }
}

extension BackfillProgress: WireValue {
  package func encode(into writer: inout WireWriter) {
    writer.add(id)
    for times in [[cursor] + active, failures] { writer.add(times.map { Int($0) }) }
    for count in [completed, failed, kept] { writer.add(count) }
    writer.add(obstacle)
    writer.add(isStuck)
  }

  package init(from reader: inout WireReader) throws(MalformedWire) {
    id = try reader.value()
    let times = try reader.firingTimes()
    guard let cursor = times.first else { throw MalformedWire("a backfill without a cursor") }
    (self.cursor, active, failures) = (cursor, Array(times.dropFirst()), try reader.firingTimes())
    (completed, failed, kept) = (try reader.count(), try reader.count(), try reader.count())
    (obstacle, isStuck) = (try reader.value(), try reader.value())
  }
}
