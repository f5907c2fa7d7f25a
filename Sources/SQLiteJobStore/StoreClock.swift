import ExactText
import Glibc
import JobModel

/// A persistent monotonic clock by which retention measures the age of jobs. It also detects wall-clock jumps.
///
/// The wall clock is unreliable: it can be set, or a board can boot in 1970, so a job that just ended may look days
/// old. The store therefore counts time itself and saves it in the file. It uses the boot clock, which cannot be set,
/// and takes the time that passed across a reboot from the wall clock, if that is at most an hour. A longer gap counts
/// as no time at all.
///
/// This is a pure value that takes clock readings as arguments. Its time never goes back. It can run ahead of real time
/// only if the wall clock is wrong across a reboot, and then by at most `tolerance` for each reboot.
struct StoreClock: Hashable, Sendable {
  /// The clocks of a machine at one instant, in milliseconds.
  struct Reading: Hashable, Sendable {
    /// The wall clock, also called the date here: the time since 1970 (`CLOCK_REALTIME`).
    var date: Int64
    /// Since the boot, with the time that the machine slept: `CLOCK_BOOTTIME` (clock_gettime(2)).
    var sinceBoot: Int64
    /// `/proc/sys/kernel/random/boot_id` (random(4)).
    var bootID: String
  }

  /// An unconfirmed jump of the wall clock.
  struct Jump: Hashable, Sendable {
    /// By how much the date is ahead of where it was expected; negative when it is behind.
    var milliseconds: Int64
    /// When the wall clock last jumped, in the store's time.
    var since: Int64
  }

  /// A change in the wall clock's state that the store should report.
  enum Event: Hashable, Sendable {
    case jumped(Jump)
    /// The date is back where it was expected.
    case returned
    /// The date has been steady for a day.
    case confirmed
  }

  /// The largest wall-clock jump that is ignored, and the most time that a reboot may add, in milliseconds.
  static let tolerance: Int64 = 3_600_000
  /// How long the wall clock must be steady after a jump to be accepted, in milliseconds.
  static let confirmation: Int64 = 86_400_000

  /// The store's time, in milliseconds from an arbitrary origin.
  private(set) var time: Int64
  private var last: Reading?
  /// The last accepted value of the wall clock minus `time`.
  private var offset: Int64 = 0
  private(set) var jump: Jump?

  /// Starts a clock. The first reading establishes its offset from the wall clock.
  /// - Parameter time: at least the latest time that the store has recorded.
  init(at time: Int64) { self.time = time }

  /// Advances `time` to a reading, and returns any change in the wall clock's state.
  mutating func advance(to reading: Reading) -> Event? {
    defer { last = reading }
    guard let last else {
      offset = reading.date - time
      return nil
    }
    time += Self.elapsed(from: last, to: reading)
    return detectJump(reading.date - time)
  }

  /// Accepts the wall clock as correct.
  /// - Returns: whether there was an unconfirmed jump.
  mutating func confirm() -> Bool {
    guard let jump else { return false }
    offset += jump.milliseconds
    self.jump = nil
    return true
  }

  private static func elapsed(from last: Reading, to reading: Reading) -> Int64 {
    if reading.bootID.isExactly(last.bootID) && reading.sinceBoot >= last.sinceBoot {
      return reading.sinceBoot - last.sinceBoot
    }
    // How long the machine was off is known by the date alone.
    let (gap, overflows) = reading.date.subtractingReportingOverflow(last.date)
    return !overflows && (0...tolerance).contains(gap) ? gap : 0
  }

  private mutating func detectJump(_ newOffset: Int64) -> Event? {
    let difference = newOffset - offset
    if abs(difference) <= Self.tolerance {
      // Absorb small adjustments, such as NTP's, so that they never add up to a jump.
      offset = newOffset
      defer { jump = nil }
      return jump == nil ? nil : .returned
    }
    guard let jump, abs(difference - jump.milliseconds) <= Self.tolerance else {
      let jump = Jump(milliseconds: difference, since: time)
      self.jump = jump
      return .jumped(jump)
    }
    self.jump!.milliseconds = difference
    guard time - jump.since >= Self.confirmation else { return nil }
    _ = confirm()
    return .confirmed
  }
}

extension StoreClock.Reading {
  /// Reads the machine's clocks, given the boot ID that this process has cached.
  static func now(bootID: String) -> Self {
    var time = timespec()
    clock_gettime(CLOCK_BOOTTIME, &time)
    return Self(
      date: Timestamp.now.milliseconds, sinceBoot: Int64(time.tv_sec) * 1000 + Int64(time.tv_nsec) / 1_000_000,
      bootID: bootID)
  }
}

extension StoreClock {
  /// The stored form: numbers and the boot ID, separated by spaces.
  var text: String {
    let reading = last.map { "\($0.date) \($0.sinceBoot) \($0.bootID)" } ?? "- - -"
    return "\(time) \(offset) \(reading) " + (jump.map { "\($0.milliseconds) \($0.since)" } ?? "- -")
  }

  /// Parses the format of `text`; returns `nil` if it is malformed.
  init?(_ text: String) {
    let words = text.split(separator: " ", omittingEmptySubsequences: false)
    // The bound admits any real clock value and keeps sums from overflowing.
    func number(_ index: Int) -> Int64? { Int64(words[index]).flatMap { $0.magnitude < 1 << 60 ? $0 : nil } }
    guard words.count == 7, let time = number(0), let offset = number(1) else { return nil }
    self.init(at: time)
    self.offset = offset
    if let date = number(2), let sinceBoot = number(3) {
      last = Reading(date: date, sinceBoot: sinceBoot, bootID: String(words[4]))
    }
    if let milliseconds = number(5), let since = number(6) { jump = Jump(milliseconds: milliseconds, since: since) }
  }

  /// Restores a saved clock, or starts a new one if `text` is missing or malformed.
  /// - Parameter lastJobEnd: when the last finished job ended, in the store's time.
  init(_ text: String?, atLeast lastJobEnd: Int64) {
    self = text.flatMap(Self.init) ?? StoreClock(at: lastJobEnd)
    guard time < lastJobEnd else { return }
    // The clock was last saved before that job ended, so move it forward to the job's end. Move the last reading by the
    // same amount, or the next `advance` would add this interval a second time.
    last?.date &+= lastJobEnd - time
    last?.sinceBoot &+= lastJobEnd - time
    time = lastJobEnd
  }
}
