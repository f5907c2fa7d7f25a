import Cluster
import ExactText
import Gossip

/// A schedule's name.
public struct ScheduleName: Name {
  public let rawValue: String
  public init(trusted: String) { rawValue = trusted }
}

/// When a job is to run again and again. A record, so that every node knows it.
public struct Schedule: Hashable, Sendable {
  public enum Timing: Hashable, Sendable {
    /// By a clock on the wall of a zone of the tz database.
    case cron(CronExpression, zone: String)
    /// Each so many seconds from the schedule's making on.
    case every(seconds: Int64)
  }

  /// What becomes of a firing while the job of the one before has not ended.
  public enum Overlap: String, Hashable, Sendable, CaseIterable {
    /// Its job waits in the runner's queue, as any other.
    case queue
    /// There is none.
    case skip
    /// The job before is stopped.
    case replace
  }

  /// What becomes of firings for which no owner of the runner was there.
  public enum CatchUp: String, Hashable, Sendable, CaseIterable {
    case none
    /// The last of them.
    case one
    /// Each, up to a hundred.
    case all
  }

  /// The seconds that `Timing.every` may have: up to a year.
  public static let intervals: ClosedRange<Int64> = 1...31_536_000
  /// The seconds that `jitterSeconds` may have: up to a day.
  public static let jitters: ClosedRange<Int64> = 0...86_400
  /// From 1970 to the year 9999, in seconds. A record with another time is invalid: arithmetic with it could overflow.
  fileprivate static let dates: ClosedRange<Int64> = 0...253_402_300_799

  public let name: ScheduleName
  public var timing: Timing
  /// Each job starts up to so many seconds later, always the same for one firing.
  public var jitterSeconds = 0
  public var overlap = Overlap.queue
  public var catchUp = CatchUp.one
  public var isPaused = false
  /// In seconds since 1970.
  public let createdAt: Int64
  /// What runs; its id stands for that of each firing.
  public var job: Job

  /// This schedule in the place of the one of its name: with the same timing it goes on, and has missed nothing.
  public func following(_ present: Schedule?) -> Schedule {
    guard let present else { return self }
    var next = Schedule(
      name: name, timing: timing, createdAt: present.timing == timing ? present.createdAt : createdAt, job: job)
    (next.jitterSeconds, next.overlap, next.catchUp) = (jitterSeconds, overlap, catchUp)
    next.isPaused = present.isPaused
    return next
  }

  public init(name: ScheduleName, timing: Timing, createdAt: Int64, job: Job) {
    self.name = name
    self.timing = timing
    self.createdAt = createdAt
    self.job = job
  }

  /// The first firing behind a time; both in seconds since 1970 UTC.
  public func next(after time: Int64) -> Int64? {
    switch timing {
    case .cron(let expression, let zone): return WallClock(zone)?.next(expression, after: time)
    case .every(let seconds):
      let passed = max(time - createdAt, 0)
      return createdAt + (passed / seconds + 1) * seconds
    }
  }

  /// The job of a firing. Its id is made of the schedule's name and the time, so that it is one job, however often it is made.
  public func job(at time: Int64) -> Job {
    let instant = Timestamp(milliseconds: time * 1000)
    var options = job.options ?? JobOptions()
    if jitterSeconds > 0 {
      // Spread, and the same at whichever node.
      var spread: UInt64 = 14_695_981_039_346_656_037
      for byte in "\(name)@\(time)".utf8 { spread = (spread ^ UInt64(byte)) &* 1_099_511_628_211 }
      let delay = Int64(spread % UInt64(jitterSeconds * 1000 + 1))
      options.runAt = Timestamp(milliseconds: instant.milliseconds + delay)
    }
    return Job(
      id: Self.id(of: name, at: time), callerID: job.callerID, contextID: job.contextID, payload: job.payload,
      runner: job.runner, executor: job.executor, timeoutSeconds: job.timeoutSeconds, environment: job.environment,
      options: options)
  }

  public static func id(of name: ScheduleName, at time: Int64) -> JobID {
    let text = "\(Timestamp(milliseconds: time * 1000))"
    // Without its fraction, which is none.
    return JobID(trusted: "\(name)@\(text.prefix(19))Z")
  }
}

// MARK: As a record

extension Schedule {
  /// The kind of its record, and of that of its last firing.
  public static let kind = RecordKind(rawValue: 5)
  public static let firingKind = RecordKind(rawValue: 6)
  /// That there is one no more is kept for a month.
  public static let rule = RecordRule(forgottenFrom: { $0.isRemoved ? $0.version + 30 * 24 * 3_600_000 : nil })

  private static let format: UInt8 = 1

  public var body: [UInt8] {
    var writer = WireWriter()
    writer.addInteger(Self.format)
    switch timing {
    case .cron(let expression, let zone):
      writer.add(expression.text)
      writer.add(zone)
    case .every(let seconds):
      writer.add("")
      writer.add("\(seconds)")
    }
    writer.add(jitterSeconds)
    writer.add(overlap.rawValue)
    writer.add(catchUp.rawValue)
    writer.add(isPaused)
    writer.addInteger(createdAt)
    writer.add(job)
    return writer.bytes
  }

  /// - Returns: `nil` for what this program does not understand; such a record is kept all the same.
  public init?(name: ScheduleName, body: [UInt8]) {
    var reader = WireReader(body)
    do {
      guard try reader.integer(UInt8.self) == Self.format else { return nil }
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
      job = try reader.value()
      self.name = name
    } catch {
      return nil
    }
  }
}

/// The last firing of a schedule, as its record has it: first that it is about to be made, then that its job is there.
public struct Firing: Hashable, Sendable {
  /// In seconds since 1970.
  public var time: Int64
  /// Whether its job was made, or there was to be none.
  public var isDone: Bool
  /// Firings that other nodes announced, and whose jobs nobody has seen: each node makes its own when it is back.
  public var owed: [Owed] = []
  /// While this firing has no job (it was skipped, missed, refused, or is only announced): the time of the last that has.
  private var formerJobTime: Int64?

  /// The time of the schedule's latest job, in seconds since 1970; that of this firing if it never had one.
  public var jobTime: Int64 { formerJobTime ?? time }

  public struct Owed: Hashable, Sendable {
    public let node: String
    public let time: Int64
  }

  /// What has room in a record.
  private static let maximumOwed = 6

  public init(time: Int64, isDone: Bool, formerJobTime: Int64? = nil) {
    self.formerJobTime = formerJobTime
    self.time = time
    self.isDone = isDone
  }

  /// The next record of a schedule.
  /// - Parameters:
  ///   - before: the present one, and the node that made it.
  ///   - node: which makes this one.
  func following(_ before: (firing: Firing, author: MemberName)?, at node: MemberName) -> Firing {
    var next = self
    guard let before else { return next }
    next.owed = before.firing.owed
    if !before.firing.isDone, before.author != node, before.firing.time != time {
      next.owed.append(Owed(node: before.author.rawValue, time: before.firing.time))
    }
    next.owed = next.owed.suffix(Self.maximumOwed)
    return next
  }

  public var body: [UInt8] {
    var writer = WireWriter()
    writer.addInteger(time)
    writer.add(isDone)
    // No node has an empty name, so that older versions can read the record.
    for owed in owed + (formerJobTime.map { [Owed(node: "", time: $0)] } ?? []) {
      writer.add(owed.node)
      writer.addInteger(owed.time)
    }
    return writer.bytes
  }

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
  /// A firing for which nobody was there for longer than that was missed.
  static let patience: Int64 = 60
  private static let maximumCaughtUp = 100

  /// The firings that are to be made now, in their order, and the last that is over: nothing up to it is looked at again.
  /// - Parameter last: the firing before, if there was one.
  func due(after last: Firing?, at now: Int64) -> (firings: [Int64], last: Int64)? {
    guard !isPaused, let first = next(after: max(last?.time ?? createdAt, createdAt)), first <= now else { return nil }
    let all = times(from: first, to: now)
    let missed = all.filter { now - $0 > Self.patience }
    let timely = all.suffix(all.count - missed.count)
    let caughtUp: ArraySlice<Int64> =
      switch catchUp {
      case .none: []
      case .one: timely.isEmpty ? missed.suffix(1) : []
      case .all: missed.suffix(Self.maximumCaughtUp)
      }
    return (Array(caughtUp + timely), all.last!)
  }

  /// The last times of a span, more than can be caught up if there are as many: looked for from its end, since it may be years.
  private func times(from first: Int64, to now: Int64) -> [Int64] {
    var span = Self.patience + 4
    while true {
      var times = now - span <= first ? [first] : []
      while let next = next(after: times.last ?? now - span), next <= now { times.append(next) }
      if times.count > Self.maximumCaughtUp || now - span <= first { return times }
      span *= 8
    }
  }
}

extension Schedule {
  /// Whether the tz database of this machine has a zone.
  public static func isKnown(zone: String) -> Bool { WallClock(zone) != nil }
}
