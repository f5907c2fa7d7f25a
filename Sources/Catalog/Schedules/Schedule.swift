import Cluster
import ExactText
import Gossip
import JobModel

/// A schedule's name.
public struct ScheduleName: Name {
  public let rawValue: String
  public init(trusted: String) { rawValue = trusted }
}

/// A recurring job. It is a replicated record, so every node knows it.
public struct Schedule: Hashable, Sendable {
  /// The rule that determines a schedule's firing times.
  public enum Timing: Hashable, Sendable {
    /// Fires by wall-clock time in a zone of the tz database.
    case cron(CronExpression, zone: String)
    /// Fires at a fixed interval, counted from the schedule's creation.
    case every(seconds: Int64)
  }

  /// What a firing does if the previous firing's job has not ended.
  public enum Overlap: String, Hashable, Sendable, CaseIterable {
    /// Starts the new job after the previous one.
    case queue
    /// Creates no job.
    case skip
    /// Stops the previous job, then enqueues the new one.
    case replace
    /// Enqueues the new job like any other, so that both may run at the same time.
    case allow
  }

  /// How to handle firings that were missed, as when the runner had no live owner or the schedule was paused.
  public enum CatchUp: String, Hashable, Sendable, CaseIterable {
    case none
    /// Runs the latest missed firing, unless another one is due on time.
    case one
    /// Runs every missed firing, up to the latest 100.
    case all
  }

  /// The valid intervals of `Timing.every`, in seconds: up to a year.
  public static let intervals: ClosedRange<Int64> = 1...31_536_000
  /// The valid values of `jitterSeconds`: up to a day.
  public static let jitters: ClosedRange<Int64> = 0...86_400
  package static let defaultLateAfterSeconds: Int64 = 900
  /// From 1970 to the year 9999, in seconds. A record with another time is invalid: arithmetic with it could overflow.
  package static let dates: ClosedRange<Int64> = 0...253_402_300_799

  /// The name that identifies the schedule in the cluster.
  public let name: ScheduleName
  /// When the schedule fires.
  public var timing: Timing
  /// The maximum delay added to each job's start. The delay is deterministic for a given firing.
  public var jitterSeconds = 0
  /// The policy for a firing whose predecessor has not ended.
  public var overlap = Overlap.queue
  /// Whether `overlap` is a default: that of a definition which omits it, or `allow` as the default of version 0.1.0.
  package var hasDefaultOverlap = false
  /// The policy for missed firings.
  public var catchUp = CatchUp.one
  /// How long a run may wait for its start before the schedule counts as failing.
  package var lateAfterSeconds = Schedule.defaultLateAfterSeconds
  /// How long a run may take before it is reported.
  package var warnAfterSeconds: Int64?
  /// Whether firing is suspended.
  public var isPaused = false
  /// The creation time, in seconds since 1970 UTC.
  public private(set) var createdAt: Int64
  /// The job template. Each firing replaces its id.
  public var job: Job
  /// What the schedule runs instead of `job`, which is then a placeholder.
  package var template: ScheduledTemplate?

  /// Returns this schedule as the replacement for `present`. It keeps the paused state and, if the timing is unchanged,
  /// the creation time, so that the firings continue without a gap. A default overlap policy does not replace another.
  public func following(_ present: Schedule?) -> Schedule {
    guard let present else { return self }
    var next = present.timing == timing ? created(at: present.createdAt) : self
    if hasDefaultOverlap, present.hasDefaultOverlap { next.overlap = present.overlap }
    next.isPaused = present.isPaused
    return next
  }

  /// Whether this definition would leave `present` as it is.
  package func repeats(_ present: Schedule) -> Bool {
    var next = following(present)
    next.hasDefaultOverlap = present.hasDefaultOverlap
    return next.bound(to: nil) == present.bound(to: nil) && !job.contradictsDefaults(of: present.job)
  }

  /// The schedule as it is stored while a member would ignore the defaults.
  var withoutDefaults: Schedule {
    var schedule = self
    schedule.job = job.withoutDefaults
    return schedule
  }

  func created(at time: Int64) -> Schedule {
    var schedule = self
    schedule.createdAt = time
    return schedule
  }

  /// Whether its jobs must run one at a time.
  package var isSerial: Bool { overlap == .queue || overlap == .skip }

  /// The limit key that keeps its jobs from overlapping.
  package var limitKey: ExactText { ExactText("schedule:\(name)") }

  /// Creates an active schedule with the default policies. `createdAt` is in seconds since 1970 UTC.
  public init(name: ScheduleName, timing: Timing, createdAt: Int64, job: Job) {
    self.name = name
    self.timing = timing
    self.createdAt = createdAt
    self.job = job
  }

  /// Returns the first firing after `time`, both in seconds since 1970 UTC; `nil` if there is none or the zone is
  /// unknown.
  public func next(after time: Int64) -> Int64? {
    switch timing {
    case .cron(let expression, let zone): return WallClock(zone)?.next(expression, after: time)
    case .every(let seconds):
      let passed = max(time - createdAt, 0)
      return createdAt + (passed / seconds + 1) * seconds
    }
  }

  /// Whether the tz database of this machine has a zone.
  public static func isKnown(zone: String) -> Bool { WallClock(zone) != nil }

  /// Returns the tz database's spelling of a zone in any letter case; `nil` if it is unknown.
  package static func spelling(ofZone zone: String) -> String? { WallClock.spelling(of: zone) }

  /// Returns the job for a firing. Its id derives from the schedule's name and `time`, so submitting it is idempotent.
  public func job(at time: Int64) -> Job {
    let instant = Timestamp(milliseconds: time * 1000)
    var options = job.options ?? JobOptions()
    if isSerial, options.limit == nil {
      options.limit = ConcurrencyLimit(key: limitKey, concurrency: 1)
    }
    if jitterSeconds > 0 {
      // An FNV-1a hash spreads the delays and gives the same result on every node.
      var spread: UInt64 = 14_695_981_039_346_656_037
      for byte in "\(name)@\(time)".utf8 { spread = (spread ^ UInt64(byte)) &* 1_099_511_628_211 }
      let delay = Int64(spread % UInt64(jitterSeconds * 1000 + 1))
      options.runAt = Timestamp(milliseconds: instant.milliseconds + delay)
    }
    return Job(
      id: Self.id(of: name, at: time), callerID: job.callerID, contextID: job.contextID, payload: job.payload,
      runner: job.runner, executor: job.executor, timeoutSeconds: job.timeoutSeconds, environment: job.environment,
      options: options
    ).dated(scheduledTime(time))
  }

  /// Returns a firing's job id, such as `name@2026-11-24T02:00:00Z`. `time` is in seconds since 1970 UTC.
  public static func id(of name: ScheduleName, at time: Int64) -> JobID {
    let text = "\(Timestamp(milliseconds: time * 1000))"
    // Omit the fractional seconds, which are always zero.
    return JobID(trusted: "\(name)@\(text.prefix(19))Z")
  }
}

// MARK: As a record

extension Schedule {
  /// The kind of the record that holds a schedule.
  public static let kind = RecordKind.schedule
  /// The kind of the record that holds a schedule's latest `Firing`.
  public static let firingKind = RecordKind.lastFiring
  /// Keeps the tombstone of a removed record for 30 days.
  public static let rule = RecordRule.standard

  package static let maximumPayloadBytes = 16_384
  /// Leaves 1 KiB beside the longest payload for the other fields.
  package static let maximumBodyBytes = maximumPayloadBytes + 1024

  /// The version of the record body's encoding.
  private static let format: UInt8 = 1
  /// The same, with a template in place of the job.
  private static let templateFormat: UInt8 = 2

  /// The schedule encoded as a record body, without its name.
  public var body: [UInt8] {
    var writer = WireWriter()
    writer.addInteger(template == nil ? Self.format : Self.templateFormat)
    switch timing {
    case .cron(let expression, let zone):
      writer.add(expression.text)
      writer.add(zone)
    case .every(let seconds):
      // An empty cron expression marks an interval.
      writer.add("")
      writer.add("\(seconds)")
    }
    writer.add(jitterSeconds)
    writer.add((overlap == .allow ? Overlap.queue : overlap).rawValue)
    writer.add(catchUp.rawValue)
    writer.add(isPaused)
    writer.addInteger(createdAt)
    if let template { writer.add(template) } else { writer.add(job) }
    // Version 0.1.0 says "queue" for `allow`, and ignores what follows the job: here, whether the jobs wait. Its default
    // stays without that byte.
    let isFormerDefault = hasDefaultOverlap && overlap == .allow
    if lateAfterSeconds != Self.defaultLateAfterSeconds || warnAfterSeconds != nil {
      writer.add(overlap == .queue)
      writer.add(isFormerDefault)
      writer.addInteger(lateAfterSeconds)
      if let warnAfterSeconds { writer.addInteger(warnAfterSeconds) }
    } else if overlap == .queue || overlap == .allow, !isFormerDefault {
      writer.add(overlap == .queue)
    }
    return writer.bytes
  }

  /// Decodes a record body. Returns `nil` if this version cannot read it; the record itself is still kept.
  public init?(name: ScheduleName, body: [UInt8]) {
    var reader = WireReader(body)
    do {
      let format = try reader.integer(UInt8.self)
      guard format == Self.format || format == Self.templateFormat else { return nil }
      let (text, rest): (String, String) = (try reader.value(), try reader.value())
      if text.isEmpty {
        guard let seconds = Int64(rest), Self.intervals.contains(seconds) else { return nil }
        timing = .every(seconds: seconds)
      } else {
        timing = .cron(try CronExpression(text), zone: rest)
      }
      jitterSeconds = try reader.value()
      guard let overlap = Overlap(exactly: try reader.value()), let catchUp = CatchUp(exactly: try reader.value())
      else { return nil }
      (self.overlap, self.catchUp) = (overlap, catchUp)
      isPaused = try reader.value()
      createdAt = try reader.integer()
      guard Self.dates.contains(createdAt), Self.jitters.contains(Int64(jitterSeconds)) else { return nil }
      if format == Self.templateFormat {
        let template: ScheduledTemplate = try reader.value()
        (self.template, job) = (template, template.placeholder(for: name))
      } else {
        job = try reader.value()
      }
      hasDefaultOverlap = overlap == .queue && reader.remaining == 0
      let waits: Bool = reader.remaining == 0 ? false : try reader.value()
      if overlap == .queue, !waits { self.overlap = .allow }
      if reader.remaining > MemoryLayout<Int64>.size {
        hasDefaultOverlap = try reader.value()
        lateAfterSeconds = try reader.integer()
        if reader.remaining >= MemoryLayout<Int64>.size { warnAfterSeconds = try reader.integer(Int64.self) }
        guard Self.intervals.contains(lateAfterSeconds), Self.intervals.contains(warnAfterSeconds ?? 1) else {
          return nil
        }
      }
      self.name = name
    } catch {
      return nil
    }
  }
}

/// The replicated state of a schedule's latest firing. It is written before the job is created, and again afterwards.
public struct Firing: Hashable, Sendable {
  /// The scheduled time, in seconds since 1970 UTC.
  public var time: Int64
  /// Whether the job was created or deliberately skipped.
  public var isDone: Bool
  /// Earlier firings that a node announced (recorded with `isDone` false) but had not completed when another node
  /// recorded a later firing. The announcing node creates their jobs when it returns.
  public var owed: [Owed] = []
  /// The time of the last firing with a job, if this one has none (skipped, missed, refused or only announced).
  private var formerJobTime: Int64?

  /// The scheduled time of the latest firing that created a job, in seconds since 1970. It is 0 if no firing has
  /// created one yet.
  public var jobTime: Int64 { formerJobTime ?? time }

  /// The `jobTime` of a schedule that has not created a job.
  package static let noJob: Int64 = 0

  /// A firing that was announced, but whose job may not exist.
  public struct Owed: Hashable, Sendable {
    /// The node that announced the firing and has to create its job.
    public let node: String
    /// The scheduled time, in seconds since 1970 UTC.
    public let time: Int64
  }

  /// The number of owed firings that fit in a record.
  private static let maximumOwed = 6

  /// Creates a firing with no earlier firings owed. Times are in seconds since 1970.
  public init(time: Int64, isDone: Bool, formerJobTime: Int64? = nil) {
    self.formerJobTime = formerJobTime
    self.time = time
    self.isDone = isDone
  }

  /// Returns this firing as the successor of `before`, carrying over what is owed.
  /// - Parameters:
  ///   - before: the current firing and the node that wrote it.
  ///   - node: the node that writes the new firing.
  package func following(_ before: (firing: Firing, author: MemberName)?, at node: MemberName) -> Firing {
    var next = self
    guard let before else { return next }
    next.owed = before.firing.owed
    if !before.firing.isDone, before.author != node, before.firing.time != time {
      next.owed.append(Owed(node: before.author.rawValue, time: before.firing.time))
    }
    next.owed = next.owed.suffix(Self.maximumOwed)
    return next
  }

  /// Returns this firing with the one at `time` listed as owed by a node, and by no other.
  package func owing(_ time: Int64, by node: MemberName) -> Firing {
    var next = self
    next.owed = (owed.filter { $0.time != time } + [Owed(node: node.rawValue, time: time)]).suffix(Self.maximumOwed)
    return next
  }

  /// The firing encoded as a record body.
  public var body: [UInt8] {
    var writer = WireWriter()
    writer.addInteger(time)
    writer.add(isDone)
    // `formerJobTime` is encoded as an owed firing with an empty node name, so older versions can read the record.
    for owed in owed + (formerJobTime.map { [Owed(node: "", time: $0)] } ?? []) {
      writer.add(owed.node)
      writer.addInteger(owed.time)
    }
    return writer.bytes
  }

  /// Decodes a record body; returns `nil` if it is malformed.
  public init?(body: [UInt8]) {
    var reader = WireReader(body)
    guard let time = try? reader.integer(Int64.self), let isDone = try? reader.value(Bool.self) else { return nil }
    self.init(time: time, isDone: isDone)
    while reader.remaining > 0 {
      guard let node = try? reader.value(String.self), let time = try? reader.integer(Int64.self) else { return nil }
      if node.isEmpty { formerJobTime = time } else { owed.append(Owed(node: node, time: time)) }
    }
    guard ([time, jobTime] + owed.map(\.time)).allSatisfy(Schedule.dates.contains) else { return nil }
  }
}

// MARK: What is due

extension Schedule {
  /// A firing that is overdue by more than this many seconds counts as missed.
  static let misfireSeconds: Int64 = 60
  private static let maximumCaughtUp = 100

  /// Returns what is due at `now`; `nil` if the schedule is paused or no firing time has passed since the last one.
  ///
  /// In the result, `firings` has the times to run, in order; it is empty if the catch-up policy drops them all. The
  /// result's `last` is the latest firing time that has passed. The caller records it, so that dropped firings are not
  /// considered again. `dropped` is the latest of those.
  /// - Parameter last: the firing before, if there was one.
  package func due(after last: Firing?, at now: Int64) -> (firings: [Int64], last: Int64, dropped: Int64?)? {
    guard !isPaused, let first = next(after: max(last?.time ?? createdAt, createdAt)), first <= now else { return nil }
    let all = times(from: first, to: now)
    let missed = all.filter { now - $0 > Self.misfireSeconds }
    let timely = all.suffix(all.count - missed.count)
    let caughtUp: ArraySlice<Int64> =
      switch catchUp {
      case .none: []
      case .one: timely.isEmpty ? missed.suffix(1) : []
      case .all: missed.suffix(Self.maximumCaughtUp)
      }
    return (Array(caughtUp + timely), all.last!, missed.dropLast(caughtUp.count).last)
  }

  /// Returns the time up to which the catch-up policy drops firings if the schedule is resumed at `now`; `nil` if it
  /// drops none. Every firing of a pause counts as missed, however recent it is.
  package func droppedByResume(after last: Firing?, at now: Int64) -> Int64? {
    guard let first = next(after: max(last?.time ?? createdAt, createdAt)), first <= now else { return nil }
    let kept = catchUp == .all ? Self.maximumCaughtUp : catchUp == .one ? 1 : 0
    return times(from: first, to: now).dropLast(kept).last
  }

  /// Whether the catch-up policy keeps a missed firing if the schedule is resumed at `now`.
  package func runsOnResume(after last: Firing?, at now: Int64) -> Bool {
    guard isPaused, catchUp == .all || catchUp == .one else { return false }
    return next(after: max(last?.time ?? createdAt, createdAt)).map { $0 <= now } ?? false
  }

  /// Returns the firing times from `first` to `now`. If more than `maximumCaughtUp` are missed, the earliest may be left
  /// out: the search goes back from `now`, because the range may span years.
  func times(from first: Int64, to now: Int64) -> [Int64] {
    // Seconds to look back: at first a little more than a firing may be late, then further until enough are found.
    var span = Self.misfireSeconds + 4
    while true {
      var times = now - span <= first ? [first] : []
      while let next = next(after: times.last ?? now - span), next <= now { times.append(next) }
      let missed = times.count { now - $0 > Self.misfireSeconds }
      if missed > Self.maximumCaughtUp || now - span <= first { return times }
      span *= 8
    }
  }
}
